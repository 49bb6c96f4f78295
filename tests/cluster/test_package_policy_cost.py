"""The package policy stays within the API server's cost limit for the largest writes that it accepts (POL-2)."""

import itertools
import string

import pytest

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.api import keys
from nodewright.simulator.installation import install
from tests.cluster.policed import DIGEST, SETTINGS, TUNING, Policed, host, image

pytestmark = pytest.mark.slow

PACKAGES, SYSCTLS = 1000, 10000
NAMES = ["".join(letters) for letters in itertools.product(string.ascii_lowercase, repeat=3)]
KUBELET = {"type": "service", "services": ["kubelet"]}
EVERY_CHECK = image(
    agentImageOverride=f"registry.example.com/packages/agent@{DIGEST}",
    env=[{"name": "LOG_LEVEL"}],
    interrupt=KUBELET,
    configMap={"a": ""},
    configInterrupts={"a": KUBELET},
)


@pytest.fixture(scope="module")
def policed(control_plane_programs):
    """The entries that match come after eight that do not."""
    with ControlPlane(programs=control_plane_programs) as running:
        install(running)
        policed = Policed(running)
        policed.enforce(
            images=[*(f"other-{number}.example/" for number in range(8)), *SETTINGS["images"]],
            sysctls=[*(f"net.other{number}." for number in range(8)), *SETTINGS["sysctls"]],
        )
        yield policed


def packages(count, package):
    return {"packages": dict.fromkeys(NAMES[:count], package)}


def sysctls(count):
    return host(sysctls={f"net.core.key{number}": 1 for number in range(count)})


@pytest.mark.parametrize(
    "spec",
    [
        packages(PACKAGES, EVERY_CHECK),
        packages(PACKAGES, sysctls(SYSCTLS // PACKAGES)),
        packages(10, sysctls(SYSCTLS // 10)),
        packages(1, image(configMap={f"key{number}": "x" * 1000 for number in range(1000)})),
    ],
    ids=["images", "host packages", "sysctls", "configMap"],
)
def test_the_largest_write_is_checked_to_its_last_package(policed, spec):
    """Every check runs to its end, or the denial would report the cost limit."""
    *_, last = spec["packages"]
    wrong = spec["packages"] | {last: spec["packages"][last] | {"env": [{"name": "PATH"}]}}

    denial = policed.author.create({"packages": wrong}).denial
    assert denial == f'package {last}: env "PATH" is not allowed by packagePolicy.env'


@pytest.mark.parametrize(
    "spec", [packages(PACKAGES + 1, TUNING), packages(11, sysctls(1000))], ids=["packages", "sysctls"]
)
def test_a_larger_write_is_denied_with_the_limit_unless_the_user_is_exempt(policed, spec):
    assert f"at most {PACKAGES} packages and {SYSCTLS} sysctls" in policed.author.create(spec).denial
    assert policed.admin.create(spec).denial == ""


def test_a_larger_nodewright_can_be_paused_and_edited_in_parts(policed):
    """POL-4."""
    assert policed.admin.create(packages(PACKAGES + 1, TUNING), "large", keep=True).denial == ""

    assert policed.author.patch("large", {"metadata": {"annotations": {keys.PAUSE: "true"}}}).denial == ""
    assert policed.author.patch("large", {"spec": packages(1, sysctls(2))}).denial == ""
