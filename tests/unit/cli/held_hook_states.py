"""States in which a hook holds a node; registered like those of `held_states`."""

from tests.unit.cli.engine_sight import Shown
from tests.unit.cli.held_states import state
from tests.unit.engine.hook_world import DENY, FAIL, GATE, HANG, TICKET, WithHooks
from tests.unit.engine.world import package

STATUS = "kubectl nodewright node status n1 --nodewright tuning -o wide"


class Hooked(WithHooks, Shown):
    pass


def asked(hook, script, *names: str) -> Hooked:
    world = Hooked(*(names or ["n1"]))
    world.script = script
    world.cr(packages={"kernel": package()}, hooks=[hook])
    world.settle()
    return world


@state("HookDenied", "hook ticket denied the node: in use; try later", "the hook allows the node", STATUS)
def a_hook_denies_it() -> Shown:
    """HOK-7"""
    return asked(TICKET, {"n1": DENY})


@state("HookUnavailable", "hook gate got no decision from endpoint desk: HTTP 500", "spec.hooks", STATUS)
def a_hook_fails_for_its_batch() -> Shown:
    """HOK-7"""
    return asked(GATE, {"": FAIL})


@state("HookPending", "waiting for hooks", "every hook allows", STATUS)
def a_hook_has_not_replied() -> Shown:
    """HOK-7"""
    return asked(TICKET, {"n1": HANG})
