"""A rollout on real kubelets: what it leaves on hosts, and what happens when spec, package or host change (issue of
real kubelets).
"""

import json

from tests.kubelets.world import World


def test_a_rollout_leaves_files_flags_and_history_on_every_host(world: World) -> None:
    """LIF-1, AGT-2 to AGT-7, CON-17 to CON-21: the sample package, by real containers in a chroot of the host"""
    package = {
        "version": "0.1.0",
        "image": world.images.package("tuning", "0.1.0"),
        "configMap": {"tuning.conf": "level = 3\n"},
    }
    world.apply("first", packages={"tuning": package})
    world.wait_complete("first", within=300)
    for host in world.hosts:
        assert host.read("/etc/tuning/tuning.conf") == "level = 3\n"
        assert host.exists("/etc/tuning/defaults.conf")
        assert host.read("/etc/tuning/applied")
        (entry,) = world.entries("first", host).values()
        assert (entry["stage"], entry["state"]) == ("config", "complete")
        flags = host.files("/var/lib/skyhook/first/flags/tuning/0.1.0")
        assert [flag for flag in flags if flag.startswith("apply.sh_")]
        assert {"apply_ALL_CHECKED", "config_ALL_CHECKED"} <= set(flags)
        history = json.loads(host.read("/var/lib/skyhook/first/history/tuning.json"))
        assert history["current-version"] == "0.1.0"
        logs = host.files("/var/log/skyhook/first/tuning/0.1.0")
        assert {name.partition("-2")[0] for name in logs} >= {"apply", "apply-check", "config", "config-check"}
