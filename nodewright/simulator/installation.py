"""Installs the operator's prerequisites in a cluster, for an operator that runs as a local process.

This module applies ``deploy/cluster``: the namespace, CRDs, service account and RBAC. The operator then uses its
service account's token, so a missing permission makes tests fail.
"""

from pathlib import Path

from controller_runtime.testing.control_plane import Cluster
from nodewright.manifests import installation

NAMESPACE = "nodewright"
SERVICE_ACCOUNT = "nodewright-operator"
DEPLOY = installation.DEPLOY


def install(cluster: Cluster) -> Path:
    """Apply everything except the operator's pods. Return a kubeconfig for the operator's service account.

    Raises ``ControlPlaneError`` if the cluster rejects an object, and ``FileNotFoundError`` without the manifests.
    """
    manifests = DEPLOY / "cluster"
    if not manifests.is_dir():
        raise FileNotFoundError(f"No manifests found at {manifests}; reinstall NodeWright.")
    cluster.apply(manifests)
    return cluster.service_account_kubeconfig(NAMESPACE, SERVICE_ACCOUNT)
