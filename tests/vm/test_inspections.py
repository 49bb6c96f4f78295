"""A preview, drift, its repair and the reboots that the OS asks for, on a running system (full mode)."""

import json
import time

from nodewright.api import keys
from tests.unit.host.trees import manifest

PACKAGE = {
    "version": "1.0.0",
    "host": {"sysctls": {"vm.swappiness": 1}, "rebootWhenRequired": True},
    "interrupt": {"type": "reboot"},
    "interruptPolicy": "IfNeeded",
    "resources": {"cpuRequest": "100m", "cpuLimit": "2", "memoryRequest": "64Mi", "memoryLimit": "512Mi"},
}
FILES = "find /etc/sysctl.d /var/lib/nodewright /var/lib/skyhook /var/log/skyhook -printf '%p %C@\\n' 2>&1 || true"


def test_a_host_is_previewed_repaired_without_a_drain_and_rebooted_once_for_each_request(world, guest, tmp_path):
    """INS-1, INS-3, INS-5, INS-6, INS-7, INS-9."""

    def swappiness():
        return int(guest.read("/proc/sys/vm/swappiness"))

    def conditions():
        return {c["type"]: c for c in world.get("nodewright", "drift")["status"]["conditions"] if c["status"] == "True"}

    def inspect():
        world.cluster.kubectl("annotate", "--overwrite", "nodewright", "drift", f"{keys.INSPECT_NOW}={time.time()}")
        world.wait("the drift", lambda: "Drifted" in conditions(), within=600)

    def wait_repaired():
        world.wait("the repair", lambda: "Drifted" not in conditions(), within=1500)
        assert json.loads(world.plugin("drift", "-o", "json"))[0]["result"] == "same"

    def window(hours):
        start = time.strftime("%H:%M", time.gmtime(time.time() + 3600 * hours))
        spec = {"windows": [{"start": start, "duration": "3h"}]}
        file.write_text(json.dumps(manifest("drift") | {"kind": "MaintenancePolicy", "spec": spec}))
        world.cluster.kubectl("apply", "-f", str(file))

    guest.sh(f"ctr -n k8s.io images pull --plain-http {world.agent}")  # emulated, it can outlast an inspection
    file, boots, since, before = tmp_path / "a.json", guest.boots(), world.revision(), guest.sh(FILES)
    file.write_text(json.dumps(manifest("drift", tuning=PACKAGE)))
    shown = world.plugin("diff", "-f", str(file), "--hosts", "--agent-image", world.agent, timeout=600)
    assert "sysctls[vm.swappiness]: 60 -> 1\n" in shown
    assert (swappiness(), guest.sh(FILES)) == (60, before)

    window(12)
    try:
        world.apply("drift", packages={"tuning": PACKAGE | {"driftDetection": {"mode": "Report"}}})
        world.wait_complete("drift", within=1200)
        guest.sh("sysctl -w vm.swappiness=30")
        inspect()
        assert ("vm.swappiness" in conditions()["Drifted"]["message"], swappiness()) == (True, 30)
        world.apply("drift", packages={"tuning": PACKAGE | {"driftDetection": {"mode": "Repair"}}})
        wait_repaired()
        assert swappiness() == 1

        guest.sh("touch /run/reboot-required")
        inspect()
        assert (conditions()["Waiting"]["reason"], guest.boots()) == ("OutsideWindow", boots)
        assert not any(each["spec"].get("unschedulable") for each in world.changes("nodes", since))
        window(-1)
        wait_repaired()
        assert guest.boots() == boots + 1

        guest.sh("touch /run/reboot-required")
        inspect()
        wait_repaired()
        assert (guest.boots(), swappiness(), world.is_cordoned()) == (boots + 2, 1, False)
    finally:
        world.cluster.kubectl("delete", "maintenancepolicy", "drift")
    world.apply("drift", packages={"tuning": PACKAGE | {"host": {"rebootWhenRequired": True}}})
    world.wait_complete("drift", within=1200)
    assert (swappiness(), guest.boots()) == (60, boots + 2)
