"""Plans the packages' ConfigMaps, as part of step 1 (evaluating the nodes).

The two are done together, because the ConfigMaps depend on the nodes' `NodeFacts` and the other way round.
"""

from typing import Final

from nodewright.api import keys
from nodewright.engine.cache.nodes import NodeCache
from nodewright.engine.rollout.predecessors import Turn
from nodewright.engine.steps.evaluate import hold_packages, use_configs
from nodewright.engine.writes.config_updates import config_targets
from nodewright.engine.writes.context import mode_of
from nodewright.engine.writes.package_configmaps import ConfigMaps, package_configmaps
from nodewright.model.outcome import Mode
from nodewright.model.snapshot import Snapshot
from nodewright.workloads.claims import package_label

_NO_CONFIGMAPS: Final = ConfigMaps((), (), {}, None)


def plan_configmaps(cache: NodeCache, snapshot: Snapshot, turn: Turn, now: float) -> ConfigMaps | None:
    """Plan the packages' ConfigMaps and update the nodes' facts to match (CHG-1, CHG-2).

    Return None if more nodes need evaluating than one reconcile allows.
    """
    cr, scope, mode, facts = snapshot.cr, cache.scope, mode_of(snapshot.cr), cache.selected
    # A node that has a package with a configuration must still learn that it was removed (CHG-2, CHG-5b).
    if not scope.mounts and not snapshot.objects.configmaps_of(cr.name) and not cache.configured:
        return _NO_CONFIGMAPS if use_configs(cache, {}) and hold_packages(cache, {}) else None
    targets, changes = config_targets(scope, snapshot, facts, +cache.with_config, mode)
    if not use_configs(cache, targets):
        return None

    def in_use() -> set[str]:
        unfinished = (job for job in snapshot.objects.jobs_of(cr.name) if not job.finished)
        return {job.metadata.labels.get(keys.LABEL_PACKAGE, "") for job in unfinished} | {
            package_label(entry.name, entry.version)
            for node in facts.values()
            for entry in node.entries.values()
            if entry.name in scope.spec.packages
            if entry.stage.is_uninstall or entry.name in scope.with_downgrades(node.entries).uninstalls
        }

    configmaps = package_configmaps(
        scope,
        cr,
        snapshot,
        facts=facts,
        configured=+cache.with_config,
        changes=changes,
        busy_labels=in_use,
        may_start=lambda: mode is Mode.RUN and turn.barrier is None and len(turn.on(facts)) < len(facts),
        now=now,
    )
    return configmaps if hold_packages(cache, configmaps.held) else None
