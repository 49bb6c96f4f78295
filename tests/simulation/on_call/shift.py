"""The morning after a window, on a cluster with the whole set of recipes, a halt, an approval and a pause."""

import contextlib
import io
import shlex
from unittest import mock

from controller_runtime.testing.api_server import EmbeddedClient
from nodewright.cli.cluster.session import Session
from nodewright.cli.output.printer import Printer
from tests.simulation.kubectl import parse
from tests.simulation.year.cluster import HOUR
from tests.simulation.year.recipes import NEW_DRIVER, SYSCTLS, THE_SET, driver, with_host
from tests.unit.cli.plugin_world import Result


async def begin_shift(cluster):
    await cluster.running(*THE_SET)
    cluster.publish_kernel()
    await cluster.reach(lambda: cluster.patched == cluster.nodes)
    await cluster.finish()
    cluster.approves = False
    await cluster.apply(driver(NEW_DRIVER))
    await cluster.until("Sun 08:00")
    await cluster.command("pause new-nodes")
    cluster.on("config", lambda host: host.stop(), cluster.nodes[0], after=50, once=True)
    await cluster.apply(with_host(SYSCTLS, sysctls={"net.ipv4.conf.all.rp_filter": 1}))
    cluster.publish_kernel()
    await cluster.wait(HOUR)


def session_of(cluster, flags):
    return Session(flags, EmbeddedClient(cluster.server, user_agent="hand", clock=cluster.clock), Printer(flags))


async def plugin(cluster, line):
    """Run a command, and answer its question with yes."""
    (flags, action), out, err = parse(shlex.split(line)), io.StringIO(), io.StringIO()
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err), mock.patch("sys.stdin", io.StringIO("y\n")):
        code = await action(session_of(cluster, flags))
    print(f"$ {line}\n{err.getvalue()}{out.getvalue()}")
    return Result(code, out.getvalue(), err.getvalue())
