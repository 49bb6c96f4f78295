"""What a failing step, a failing interrupt and a missing image look like on real kubelets, and that each mends."""

import secrets

from tests.kubelets.world import World


def test_a_failing_step_is_retried_and_shown_until_a_new_version_mends_it(world: World) -> None:
    """JOB-1, JOB-5, JOB-7, LIF-11, CLI-6, then CHG-6 and AGT-7: the upgrade runs on the host where the old version
    never got through
    """
    host = world.hosts[0]
    broken = {"apply.sh": "echo 'the disk is read-only' >&2; exit 3"}
    world.apply("shaky", nodes=[host], packages={"shaky": world.package("shaky", "0.1.0", steps=broken)})

    def retried() -> bool:
        entry = world.entry("shaky", host)
        return entry.get("state") == "erroring" and entry.get("restarts", 0) >= 2

    world.wait("the step to fail again", retried)
    assert "the disk is read-only" in world.plugin("package", "logs", "shaky", "--nodewright", "shaky")
    assert "shaky" in world.plugin("explain", "shaky")

    world.apply("shaky", nodes=[host], packages={"shaky": world.package("shaky", "0.2.0")})
    world.wait_complete("shaky")
    world.apply("shaky", nodes=[host], packages={"shaky": world.package("shaky", "0.3.0")})
    world.wait_complete("shaky")
    assert list(world.entries("shaky", host)) == ["shaky|0.3.0"]
    assert [each["version"] for each in world.history("shaky", "shaky", host)] == ["0.3.0", "0.2.0"]
    assert "from 0.2.0 to 0.3.0" in host.logs("shaky/shaky/0.3.0/upgrade-2")
    world.delete("shaky")


def test_an_interrupt_that_keeps_failing_leaves_its_last_words_and_runs_again_when_its_job_is_deleted(
    world: World,
) -> None:
    """INT-13a, INT-13b, JOB-13, INT-15: a service that cannot be restarted"""
    host = world.hosts[1]
    host.run("touch", "/etc/broken-unit.masked")
    interrupt = {"type": "service", "services": ["broken-unit"]}
    world.apply("dogged", nodes=[host], packages={"dogged": world.package("dogged", "0.1.0", interrupt=interrupt)})

    def given_up() -> bool:
        jobs = world.get("jobs", "--namespace=nodewright", "--selector=nodewright.nvidia.com/name=dogged")["items"]
        return any(
            condition["type"] == "Failed" for job in jobs for condition in job.get("status", {}).get("conditions", [])
        )

    world.wait("the interrupt to be given up", given_up, within=240)
    (job,) = world.get(
        "jobs", "--namespace=nodewright", "--selector=nodewright.nvidia.com/name=dogged,nodewright.nvidia.com/interrupt"
    )["items"]
    annotations = job["metadata"]["annotations"]
    assert "Unit broken-unit.service is masked" in annotations["nodewright.nvidia.com/last-logs"]
    assert int(annotations["nodewright.nvidia.com/restart-limit-exceeded"]) >= 3
    assert "is masked" in world.plugin("package", "logs", "dogged", "--nodewright", "dogged", "--stage", "interrupt")
    assert world.get("node", host.name)["spec"].get("unschedulable")

    host.run("rm", "/etc/broken-unit.masked")
    world.cluster.kubectl("delete", "job", job["metadata"]["name"], "--namespace=nodewright", "--cascade=foreground")
    world.wait_complete("dogged")
    assert not world.get("node", host.name)["spec"].get("unschedulable")
    world.delete("dogged")


def test_an_image_that_is_missing_is_told_and_pulled_once_it_appears(world: World) -> None:
    """JOB-14"""
    host, package = world.hosts[0], f"late-{secrets.token_hex(4)}-image"  # the registry keeps what earlier runs pushed
    image = world.images.name(package)
    spec = {"version": "0.1.0", "image": image, "configMap": {"tuning.conf": "level = 3\n"}}
    world.apply("late", nodes=[host], packages={package: spec})
    world.wait("a warning", lambda: "ImagePullFailed" in world.warnings("late"))
    warning = world.warnings("late")["ImagePullFailed"]
    assert host.name in warning
    assert image in warning
    assert image in world.plugin("explain", "late")
    world.images.package(package, "0.1.0")
    world.wait_complete("late")
    assert world.entry("late", host).get("restarts", 0) == 0
    world.delete("late")
