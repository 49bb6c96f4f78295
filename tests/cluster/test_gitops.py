"""What the plugin writes survives a sync. Flux and Argo CD are imitated with the requests that they send."""

import json
import subprocess
import sys

from nodewright.api import keys

MANIFEST = {
    "apiVersion": keys.API_VERSION,
    "kind": keys.NODEWRIGHT_KIND,
    "metadata": {"name": "gitops"},
    "spec": {"nodeSelectors": {"matchLabels": {"gitops": "none"}}},
}


def test_a_pause_of_the_plugin_survives_a_sync_and_one_of_kubectl_does_not(control_plane):
    """CLI-1c"""
    kubectl = control_plane.kubectl

    def apply(*flags):
        kubectl("apply", "-f", "-", *flags, stdin=json.dumps(MANIFEST))

    def metadata():
        return json.loads(kubectl("get", "nodewright", "gitops", "-o", "json", "--show-managed-fields"))["metadata"]

    def sync_as_flux():
        """Take over the fields of every manager whose name begins with `kubectl`, then apply."""
        managers = metadata()["managedFields"]
        own = next(each for each in managers if each["manager"] == "kustomize-controller")
        for taken in [each for each in managers if each["manager"].startswith("kubectl")]:
            managers.remove(taken)
            own["fieldsV1"] |= taken["fieldsV1"]
        patch = [{"op": "replace", "path": "/metadata/managedFields", "value": managers}]
        kubectl("patch", "nodewright", "gitops", "--type=json", "-p", json.dumps(patch))
        apply("--server-side", "--force-conflicts", "--field-manager=kustomize-controller")

    apply("--server-side", "--field-manager=kustomize-controller")
    try:
        kubectl("annotate", "nodewright", "gitops", f"{keys.PAUSE}=true")
        sync_as_flux()
        assert keys.PAUSE not in metadata().get("annotations", {})

        plugin = [sys.executable, "-c", "from nodewright.cli.main import plugin; plugin()"]
        flags = ["--kubeconfig", control_plane.admin_kubeconfig]
        subprocess.run([*plugin, "pause", "gitops", "-y", *flags], check=True, timeout=120)
        subprocess.run([*plugin, "urgent", "gitops", "--for", "2h", *flags], check=True, timeout=120)
        sync_as_flux()
        apply("--field-manager=argocd-controller")
        apply("--server-side", "--force-conflicts", "--field-manager=argocd-controller")
        assert metadata()["annotations"][keys.PAUSE] == "true"
        assert keys.URGENT_UNTIL in metadata()["annotations"], "CLI-26"
    finally:
        kubectl("delete", "nodewright", "gitops", "--wait=false")
