"""The in-memory cluster with health checks, hooks and deleted nodes together, for the tests of the guarantees."""

import dataclasses

from nodewright.model.deleted_nodes import DeletedNodes
from nodewright.model.times import rfc3339
from tests.unit.engine.cluster import CR_NAME, package
from tests.unit.engine.health_world import DRAINS, HealthWorld
from tests.unit.engine.hook_world import WithHooks

REBOOTS = {"interrupt": {"type": "reboot"}}
POOL = {"nodeSelectors": {"matchLabels": {"pool": "gpu"}}}
BROKEN = ("broken", "NoSchedule")
MARKED = ("karpenter.sh/disrupted", "NoSchedule")


class Guarded(WithHooks, HealthWorld):
    says = HealthWorld.says

    def __init__(self, names="abcd", **more):
        self.deleted, self.devices = DeletedNodes(), 8
        super().__init__(*names, **more)
        for name in names:
            self.label(name, pool="gpu")
            self.boot(name, "old")

    def plain(self, version="1.0.0", *, count=1, pkg=DRAINS, **more):
        self.cr(packages={"driver": package(version, **pkg)}, interruptionBudget={"count": count}, **more)
        self.run()

    def hang(self, node, stage="apply", version="1.0.0"):
        self.outcomes[f"{node}:driver-{version}:{stage}"] = "hang"
        return self

    def release(self):
        self.outcomes.clear()
        self.run()

    def ran(self, what=""):
        """The node of each Job whose description contains `what`, in order."""
        return "".join(job.partition(":")[0] for job, _ in self.started if what in job)

    def freeze(self, after=0, **spec):
        self.maintain(freezes=[{"name": "now", "from": rfc3339(self.now + after)}], **spec)

    def reason(self, node):
        return self.plan().outcomes[node].reason

    def delete_node(self, name):
        self.deleted.changed(self.nodes[name], None)
        super().delete_node(name)

    def snapshot(self, cr=CR_NAME):
        return dataclasses.replace(super().snapshot(cr), deleted_nodes=self.deleted, devices=lambda *_: self.devices)
