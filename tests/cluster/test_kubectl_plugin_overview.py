"""`manifests`, `check`, `status` and `package logs` against a real API server that calls the operator's webhooks."""

import json

import pytest
import yaml

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.simulator.installation import DEPLOY, install
from tests.cluster.admission_place import SOUND, eventually, packages
from tests.cluster.plugin import run_plugin

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl", "authorisation")]

ENFORCE = "pod-security.kubernetes.io/enforce"


def checked(place):
    done = run_plugin(place.cluster, ["check", "-o", "json"])
    results = {each["check"]: each for each in json.loads(done.stdout)}
    failed = {name for name, each in results.items() if each["result"] == "failed"}
    assert done.returncode == (1 if failed else 0)
    assert all(results[name]["fix"] for name in failed)
    return results, failed


def test_manifests_prints_what_kustomize_builds_and_the_server_accepts_it(place):
    """CLI-19"""
    built = list(yaml.safe_load_all(place.cluster.kubectl("kustomize", str(DEPLOY))))
    (deployment,) = [each for each in built if each["kind"] == "Deployment"]
    image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
    printed = run_plugin(place.cluster, ["manifests", "--image", image]).stdout

    def by_name(objects):
        return {(each["kind"], each["metadata"]["name"]): each for each in objects}

    assert by_name(yaml.safe_load_all(printed)) == by_name(built)
    flags = ["--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict"]
    place.cluster.kubectl("apply", *flags, "-f", "-", stdin=printed)


def test_status_shows_a_failure_whose_log_can_be_read_and_a_package_is_uninstalled(place):
    """CLI-20, CLI-6, CLI-17, CLI-18"""
    place.stop()
    place.start(JOB_BACKOFF_LIMIT="0")  # retries would take more than a minute
    rule = "node=node-0001,stage=apply:fail=3,message=error: disk full"
    arguments = ["--label", "gpu=yes", "--serve-logs", "--rule", rule]
    place.processes.start_kubelets(place.cluster.admin_kubeconfig, nodes=2, arguments=arguments)
    spec = packages(tuning=SOUND | {"uninstall": {"enabled": True}}) | {"interruptionBudget": {"count": 2}}
    eventually(lambda: place.put("NodeWright", "demo", spec)[0] == 0)

    def status():
        (found,) = json.loads(run_plugin(place.cluster, ["status", "-o", "json"]).stdout)
        return found

    eventually(lambda: (nodes := status()["nodes"])["complete"] == nodes["failed"] == 1)
    found = status()
    assert (found["name"], found["nodes"]["total"], found["reasons"][0]["nodes"]) == ("demo", 2, ["node-0001"])
    assert found["compartments"]["__default__"]["ceiling"] == 2

    logs = ["package", "logs", "tuning", "--node", "node-0001"]
    eventually(lambda: "error: disk full\n" in run_plugin(place.cluster, logs).stdout)
    followed = run_plugin(place.cluster, ["package", "logs", "tuning", "--node", "node-0000", "-f", "--tail", "1"])
    assert (followed.returncode, followed.stdout.split(" ", 1)[1]) == (0, "exited with code 0 (Completed)\n")

    assert run_plugin(place.cluster, ["package", "uninstall", "tuning"]).returncode == 0
    shown = ["package", "status", "tuning", "--node", "node-0000", "-o", "json"]
    eventually(lambda: json.loads(run_plugin(place.cluster, shown).stdout)[0]["version"] is None)
    place.processes.stop("kubelets")


def test_check_passes_a_sound_installation_and_finds_each_broken_part(place):
    """CLI-21"""
    eventually(lambda: not checked(place)[1])
    before = place.cluster.kubectl("get", "nodewrights", "-o", "name")
    results, _ = checked(place)
    minor = int(json.loads(place.cluster.kubectl("version", "-o", "json"))["serverVersion"]["minor"].rstrip("+"))
    warned = ["Kubernetes", "Operator"] if minor < 34 else ["Operator"]  # the operator runs outside the cluster
    assert [name for name, each in results.items() if each["result"] != "ok"] == warned
    assert run_plugin(place.cluster, ["check", "--warnings-as-errors"]).returncode == 0, "its probe causes no warning"

    kubectl = place.cluster.kubectl
    field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/serial"
    removal = json.dumps([{"op": "remove", "path": field}])
    kubectl("patch", "crd", "nodewrights.nodewright.nvidia.com", "--type=json", "-p", removal)
    kubectl("label", "namespace", "nodewright", f"{ENFORCE}=baseline", "--overwrite")
    place.stop()
    kubectl("delete", "rolebinding", "nodewright-operator", "-n", "nodewright")
    results, failed = checked(place)
    assert failed == {"CRDs", "Leader", "Webhooks", "RBAC", "Pod Security"}
    assert "lacks spec.serial" in results["CRDs"]["message"]
    assert "create jobs.batch" in results["RBAC"]["message"]
    assert "failed calling webhook" in results["Webhooks"]["message"]

    kubectl(*results["Pod Security"]["command"].split()[1:])
    kubectl("delete", "mutatingwebhookconfigurations,validatingwebhookconfigurations", "nodewright-operator")
    eventually(lambda: checked(place)[0]["Webhooks"]["result"] == "warning")
    assert checked(place)[0]["Pod Security"]["result"] == "ok"
    assert place.cluster.kubectl("get", "nodewrights", "-o", "name") == before


def test_check_fails_where_the_clusters_default_pod_security_lets_no_stage_run(control_plane_programs, tmp_path):
    """CLI-21"""
    (file := tmp_path / "admission.yaml").write_text("""
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: {enforce: baseline}
""")
    flags = [f"--admission-control-config-file={file}"]
    with ControlPlane(programs=control_plane_programs, api_server_flags=flags) as cluster:
        install(cluster)
        assert "ok       Pod Security" in run_plugin(cluster, ["check"]).stdout
        cluster.kubectl("label", "namespace", "nodewright", f"{ENFORCE}-")
        assert "failed   Pod Security" in run_plugin(cluster, ["check"]).stdout
