"""A real control plane without containers, for tests, benchmarks and playgrounds.

etcd, kube-apiserver and kube-controller-manager are ready-made or built from Go modules, and run on loopback.
"""

from controller_runtime.testing.control_plane.build import (
    BuildError,
    GoMissingError,
    Programs,
    build_helm,
    build_kubelet,
    build_programs,
    built_programs,
    check_buildable,
    etcd_version,
    kubernetes_version,
)
from controller_runtime.testing.control_plane.cluster import Cluster, ControlPlaneError, ExistingCluster
from controller_runtime.testing.control_plane.keeper import Keeper, KeeperError
from controller_runtime.testing.control_plane.launcher import ControlPlane
from controller_runtime.testing.control_plane.ready_made import check_findable, find_helm, find_programs

__all__ = [
    "BuildError",
    "Cluster",
    "ControlPlane",
    "ControlPlaneError",
    "ExistingCluster",
    "GoMissingError",
    "Keeper",
    "KeeperError",
    "Programs",
    "build_helm",
    "build_kubelet",
    "build_programs",
    "built_programs",
    "check_buildable",
    "check_findable",
    "etcd_version",
    "find_helm",
    "find_programs",
    "kubernetes_version",
]
