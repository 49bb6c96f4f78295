"""The pod of an interrupt's Job: what it shares with the pods of other stages, and what it has less of (CON-17,
CON-17a, CON-19).
"""

from typing import Any

import msgspec
import pytest

from nodewright.api.nodewright import Interrupt, InterruptType
from nodewright.model.node_state import Entry, Stage
from nodewright.model.objects import Node, NodeInfo, NodeStatus
from nodewright.model.snapshot import PlanSettings
from nodewright.workloads.interrupt_jobs import interrupt_job
from tests.unit.workloads.conftest import MakeCR


def job_of(
    make_cr: MakeCR, entry: Entry, node: Node, settings: PlanSettings, type_: InterruptType, stage: Stage
) -> dict[str, Any]:
    cr = make_cr()
    assert cr.spec is not None
    return interrupt_job(
        cr=cr,
        package_name="tuning",
        package=cr.spec.packages["tuning"],
        entry=msgspec.structs.replace(entry, stage=stage),
        stage=stage,
        interrupt=Interrupt(type=type_),
        run="r",
        node=node,
        order=0,
        settings=settings,
    )


@pytest.mark.parametrize("stage", [Stage.INTERRUPT, Stage.UNINSTALL_INTERRUPT])
def test_an_interrupt_pod_has_the_host_and_nothing_of_the_api_server(
    make_cr: MakeCR, entry: Entry, node: Node, settings: PlanSettings, stage: Stage
) -> None:
    """CON-17, CON-17a: the host's root is all that it mounts, and no token comes to it by itself."""
    job = job_of(make_cr, entry, node, settings, InterruptType.REBOOT, stage)
    pod = job["spec"]["template"]["spec"]
    assert (pod["automountServiceAccountToken"], pod["enableServiceLinks"]) == (False, False)
    assert pod["volumes"] == [{"name": "root-mount", "hostPath": {"path": "/"}}]
    assert [mount["mountPath"] for each in pod["initContainers"] for mount in each["volumeMounts"]] == ["/root"]
    assert pod["terminationGracePeriodSeconds"] == 300  # CON-25: the package's gracefulShutdown


@pytest.mark.parametrize("type_", InterruptType)
def test_the_agent_knows_the_boot_that_a_reboot_is_to_end(
    make_cr: MakeCR, entry: Entry, node: Node, settings: PlanSettings, type_: InterruptType
) -> None:
    """CON-21, RTR-6: a host that keeps nothing cannot tell that it was restarted."""
    node = msgspec.structs.replace(node, status=NodeStatus(node_info=NodeInfo(boot_id="first")))
    job = job_of(make_cr, entry, node, settings, type_, Stage.INTERRUPT)
    (container,) = job["spec"]["template"]["spec"]["initContainers"]
    told = [each["value"] for each in container["env"] if each["name"] == "SKYHOOK_BOOT_ID"]
    assert told == (["first"] if type_ is InterruptType.REBOOT else [])
