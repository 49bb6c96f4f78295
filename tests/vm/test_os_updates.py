"""`osUpdates` with the real apt and dnf (quick mode). Each test continues from the state that the last one left."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.vm.guest import on_both_guests
from tests.vm.host_packages import inspect, stage
from tests.vm.update_sources import INSTALLED, Apt, Dnf

pytestmark = on_both_guests
SECURITY = {"osUpdates": {"scope": "Security", "exclude": ["up-ex*"]}}
ALL = {"osUpdates": {"scope": "All", "exclude": ["up-ex*"], "include": ["kubelet-*"]}}


@pytest.fixture(scope="module")
def source(quick, guest):
    made = Apt(guest) if guest.exists("/usr/bin/apt-get") else Dnf(guest)
    made.set_up()
    yield made
    made.tear_down()


def with_updates(*names):
    return sorted(f"{name}={1 + (name in names)}" for name in {*INSTALLED, *names})


def test_a_preview_lists_the_security_updates_and_says_what_is_left_out(quick, source):
    """DAY-2."""
    found = inspect(quick, "updates", SECURITY)
    changes = [(each["item"], each["before"][0], each["after"][0], each["interrupt"]) for each in found["changes"]]
    assert changes == [("osUpdates[up-fix]", "1", "2", True), ("osUpdates[up-new]", "a", "2", True)]
    why = {each.split()[1]: each.partition("is left out: ")[2] for each in found["warnings"] if "left" in each}
    words = {
        "kubelet-up": "include",
        "up-excluded": "exclude",
        "up-held": "held",
        "up-rival": "remov",
        "up-tied": "exclude",
    }
    assert {name: words.get(name, "?") in text for name, text in why.items()} == dict.fromkeys(words, True)
    assert source.versions() == with_updates()


def test_exactly_those_are_installed_once_the_lock_is_free_and_a_second_run_changes_nothing(quick, guest, source):
    """DAY-2."""
    guest.sh("echo edited >/etc/up-fix.conf")
    source.hold_lock()
    log = stage(quick, "updates", SECURITY).log
    assert log.index("waiting for another process") < log.index("installed up-fix 2")
    assert (source.versions(), guest.read("/etc/up-fix.conf")) == (with_updates("up-fix", "up-new"), "edited\n")
    assert isinstance(source, Dnf) or "up-fix" in guest.sh("apt-mark showauto").split()
    assert " installed" not in stage(quick, "updates", SECURITY).log
    assert source.versions() == with_updates("up-fix", "up-new")


def test_an_install_continues_after_a_power_cut(quick, guest, source):
    """DAY-2."""
    guest.sh("touch /var/tmp/hang; sync")
    with ThreadPoolExecutor() as pool:
        cut = pool.submit(stage, quick, "updates", ALL, check=False)
        guest.sh("timeout 600 sh -c 'until [ -e /var/tmp/hanging ]; do sleep 3; done'; sleep 1")
        guest.cut_power()
    assert cut.result().code != 0
    assert isinstance(source, Apt) or guest.sh("rpm -E %_flush_io") == "1"
    assert "an unfinished install" in stage(quick, "updates", ALL).log
    assert source.versions() == with_updates("up-fix", "up-new", "up-plain", "kubelet-up")
    assert guest.sh("cat /opt/up-plain /opt/kubelet-up /etc/up-plain.conf /etc/kubelet-up.conf").split() == ["2"] * 4


def test_a_source_that_is_gone_or_has_no_security_data_gives_unknown(quick, guest, source):
    """DAY-2."""
    guest.sh("mv /srv/updates /srv/away")
    gone = inspect(quick, "updates", SECURITY)
    guest.sh("mv /srv/away /srv/updates")
    source.drop_security_data()
    silent = inspect(quick, "updates", SECURITY)
    assert (gone["result"], "a source cannot be read" in gone["message"]) == ("unknown", True)
    assert (silent["result"], "security data" in silent["message"]) == ("unknown", True)
