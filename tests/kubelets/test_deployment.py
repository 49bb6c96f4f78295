"""The operator as `make images` and Helm's defaults install it, on a cluster that enforces Pod Security."""

import re

import pytest
import yaml

from tests.kubelets.cluster import RealCluster, reboot_package
from tests.kubelets.images import CHECKOUT
from tests.kubelets.observer import observe


@pytest.mark.timeout(900)
def test_the_readme_example_needs_no_further_setting(world: RealCluster) -> None:
    """CON-26, CON-28. A file replaces the example's kernel settings, because the hosts share the kernel."""
    world.plugin("check")
    example = yaml.safe_load(re.search(r"```yaml\n(.*?)```", (CHECKOUT / "README.md").read_text(), re.DOTALL)[1])
    (package,) = example["spec"]["packages"].values()
    package["host"] = reboot_package("readme")["host"]
    host = world.hosts[0]
    boots = host.boots()
    world.cluster.kubectl("label", "node", host.name, "nvidia.com/gpu.present=true")
    with world.deployment("web", replicas=2, budget={"minAvailable": 1}), observe(world.cluster, "README") as seen:
        world.cluster.kubectl("apply", "-f", "-", stdin=yaml.safe_dump(example))
        world.wait_complete(example["metadata"]["name"], within=600)  # its checks and soak take six minutes
    assert (host.read("/etc/readme"), host.boots()) == ("readme", boots + 1)
    assert seen.fewest_endpoints["web"] >= 1
