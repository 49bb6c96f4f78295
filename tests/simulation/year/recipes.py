"""The shipped samples, and the edits that their users make."""

from tests.simulation.ordinary.manifests import sample

UPDATES, KURED, UPTIME = "everyday/security-updates", "host/reboot-when-required", "everyday/max-uptime"
SYSCTLS, CVE_FIX, DRIVER = "host/sysctls", "host/block-module", "gpu-driver"
FLEET, NEW_NODES = "fleet", "new-nodes"
THE_SET = (FLEET, CVE_FIX, SYSCTLS, NEW_NODES, DRIVER, UPDATES)
OLD_DRIVER, NEW_DRIVER = "570.124.6", "580.65.6"


def objects(recipe) -> list[dict]:
    """A recipe is the name of a sample, or its edited objects."""
    return sample(recipe) if isinstance(recipe, str) else recipe


def with_host(recipe: str, **values) -> list[dict]:
    """The sample with other values in its only package."""
    (package,) = next(each["spec"]["packages"] for each in sample(recipe) if each["kind"] == "NodeWright")
    return sample(recipe, packages={package: {"host": values}})


def driver(version: str, **health) -> list[dict]:
    return sample(DRIVER, packages={"driver": {"version": version}}, health=health)
