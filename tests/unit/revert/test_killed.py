"""The agent and the script are killed at a write. The host ends in the old or the new state, and a pod says which."""

import os
import random
import re
import shutil
from pathlib import Path

import pytest

from nodewright.agent.revert_contract import DIRECTORY, REVERTED
from tests.unit.revert.hosts import MUTABLE
from tests.unit.revert.test_agent import ALL_KINDS, GOOD

SMALL = {"host": {"lines": ALL_KINDS["lines"], "kernelArguments": ["iommu=off"]}, "interrupt": {"type": "reboot"}}
OURS = r"nodewright-revert|grub/custom.cfg|(grub|system)/\.\w+\.tmp"
JOBS = ("config", "hold", "interrupt", "post-interrupt")


class Killed(BaseException):
    pass


class Fuse:
    """Ends the agent before one change of a directory. Like a dead process, it then changes nothing more."""

    def __init__(self, monkeypatch):
        self.left = float("inf")
        for name in ("replace", "unlink", "mkdir", "rmdir", "symlink_to"):
            monkeypatch.setattr(Path, name, self._counting(getattr(Path, name)))

    def _counting(self, change):
        def counted(*arguments, **options):
            self.left -= 1
            if self.left < 0:
                raise Killed
            return change(*arguments, **options)

        return counted

    def run(self, host, name, package, writes):
        """Return the exit code, or None if the agent was killed. `left` then has the unused writes."""
        self.left = writes
        try:
            return host.job(name, package)
        except Killed:
            return None
        finally:
            self.unused, self.left = max(self.left, 0), float("inf")


def until_killed(host, fuse, package, writes):
    """Run the Jobs, and return those that are not done."""
    for index, name in enumerate(JOBS):
        code = fuse.run(host, name, package, writes)
        writes = fuse.unused
        if code is None:
            return JOBS[index:]
        assert code == 0, host.message
        host.wait(1, step=1) if "reboot" in host.calls() else None
    return ()


def finish(host, package, jobs):
    """Retry as a Job does. Return whether the change was reverted."""
    for name in jobs:
        if (code := host.job(name, package)) == REVERTED:
            return True
        assert code == 0, host.message
        host.wait(1, step=1) if "reboot" in host.calls() else None
    return False


def lasting(host):
    """The state without what a boot of this stub host forgets."""
    return {name: value for name, value in host.state().items() if not name.startswith("run/active")}


def is_held(host):
    clocks = [each.with_name("clock") for each in (host / DIRECTORY).glob("*/armed")]
    return any(each.read_text().split()[-1] == f"boot-{host.boots}" for each in clocks)


def histories(host, monkeypatch, package, *, seed, sample):
    fuse, saved, chance = Fuse(monkeypatch), host.root.parent / "saved", random.Random(seed)

    def reset():
        for name in MUTABLE:
            shutil.rmtree(host / name)
            shutil.copytree(saved / name, host / name, symlinks=True)
        host.boot()

    for name in MUTABLE:
        shutil.copytree(host / name, saved / name, symlinks=True)
    old = lasting(host)
    assert until_killed(host, fuse, package, 10_000) == ()
    new, writes = lasting(host), 10_000 - fuse.unused
    for at in chance.sample(range(writes), sample or writes):
        reset()
        left = until_killed(host, fuse, package, at)
        is_cut_off, power_cut = chance.random() < 0.7, chance.random() < 0.3
        if power_cut:
            host.boot()
        if is_cut_off:
            host.put("/run/fuse", f"{chance.randrange(30)}\n")
            host.wait(180, step=90)
            os.unlink(host / "/run/fuse")  # noqa: PTH108 - not one of the agent's writes
            host.boot() if chance.random() < 0.3 else None
            host.wait(360, step=90)
            # No pod has come yet, so files of the protection may be left. Only the last Job can have confirmed.
            found = {name: each for name, each in lasting(host).items() if not re.search(OURS, name)}
            if is_held(host):  # a pod has run since the last write, so the change waits for its interrupt
                assert left[0] in ("hold", "interrupt"), at
                found.pop("boot/grub/nodewright.cfg", None)
            assert found == old or (found == new and (left == JOBS[-1:] or is_held(host))), at
        was_reverted = finish(host, package, (*left, "confirm"))
        host.wait(360, step=180)
        assert lasting(host) == (old if was_reverted else new), (at, left, is_cut_off, power_cut)
        assert host.job("uninstall", package, change="") == 0, host.message
        assert lasting(host) == old, (at, left, is_cut_off, power_cut)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("package", "sample"),
    [
        pytest.param(SMALL, 2, id="sample"),
        pytest.param(SMALL, 0, id="every write", marks=pytest.mark.slow),
        pytest.param(GOOD, 10, id="every kind", marks=pytest.mark.slow),
    ],
)
def test_a_killed_agent_or_script_leaves_the_old_state_or_the_new_one(host, monkeypatch, package, sample):
    """RVT-2, RVT-4."""
    histories(host, monkeypatch, package, seed=int(os.environ.get("REVERT_SEED", "1")), sample=sample)


@pytest.mark.slow
@pytest.mark.parametrize("package", [GOOD, SMALL], ids=["service", "reboot"])
def test_the_script_continues_after_a_kill_at_each_of_its_writes(host, package):
    """RVT-4."""
    old = lasting(host)
    for at in range(1000):
        assert host.job("config", package, change=str(at)) == 0
        host.put("/run/fuse", f"{at}\n")
        host.wait(240, step=120)
        was_killed = int(host.text("/run/fuse")) < 0
        (host / "/run/fuse").unlink()
        host.wait(360, step=120)
        assert host.job("hold", package, change=str(at)) == REVERTED
        assert lasting(host) == old, at
        if not was_killed:
            break
    assert 15 < at < 999
