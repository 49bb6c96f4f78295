"""`overview` on the shipped recipes, in virtual time."""

from unittest import mock

from nodewright.cli.flags import Flags
from tests.pictures.camera import Camera
from tests.pictures.terminal import draw
from tests.simulation.on_call.shift import begin_shift, plugin
from tests.simulation.year.cluster import MINUTE, story
from tests.simulation.year.recipes import CVE_FIX, with_host


def take(camera: Camera) -> None:
    """A CVE fix is rolling out during the shift."""
    shown = []

    @story(6, start="Sat 21:00")
    async def play(cluster):
        await begin_shift(cluster)
        await cluster.apply(with_host(CVE_FIX, kernelModules=[{"name": "sctp", "state": "Blocked"}]))
        await cluster.wait(4 * MINUTE)
        with mock.patch.object(Flags, "colour", new=True):
            shown.append((await plugin(cluster, "overview")).out)

    play()
    draw(camera, "overview", f"$ kubectl nodewright overview\n{shown[0].rstrip()}", columns=100)
