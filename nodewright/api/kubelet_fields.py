"""The fields of the KubeletConfiguration in Kubernetes 1.37, with their types (CFG-2). This is only data.

A type is `bool`, `str` or a `Scalar`; a tuple of the allowed strings; a list with the type of its items; or a map.
"""

from enum import Enum, auto
from typing import Any, Final

ANY_KEY: Final = "*"
"""Stands for every key of a map."""


class Scalar(Enum):
    """The types that Python has no name for."""

    INT32 = auto()
    INT64 = auto()
    NUMBER = auto()
    DURATION = auto()
    ANYTHING = auto()
    QUANTITY = auto()
    THRESHOLD = auto()
    RECLAIM = auto()
    CPUS = auto()


def _all(type_: object, names: str) -> dict[str, Any]:
    return dict.fromkeys(names.split(), type_)


FIELDS: Final[dict[str, Any]] = {
    **_all(
        bool,
        """
        cgroupsPerQOS cpuCFSQuota enableContentionProfiling enableControllerAttachDetach
        enableDebugFlagsHandler enableDebuggingHandlers enableProfilingHandler enableServer
        enableSystemLogHandler enableSystemLogQuery failCgroupV1 failSwapOn kernelMemcgNotification
        localStorageCapacityIsolation makeIPTablesUtilChains mergeDefaultEvictionSettings
        protectKernelDefaults registerNode rotateCertificates runOnce seccompDefault serializeImagePulls
        serverTLSBootstrap singleProcessOOMKill
        """,
    ),
    **_all(
        str,
        """
        address cgroupRoot clusterDomain configMapAndSecretChangeDetectionStrategy
        containerRuntimeEndpoint contentType healthzBindAddress
        imagePullCredentialsVerificationPolicy imageServiceEndpoint kubeletCgroups kubeReservedCgroup
        memoryReservationPolicy podCIDR podLogsDir providerID resolvConf
        showHiddenMetricsForVersion staticPodPath staticPodURL systemCgroups systemReservedCgroup
        tlsCertFile tlsMinVersion tlsPrivateKeyFile volumePluginDir
        """,
    ),
    **_all(
        Scalar.INT32,
        """
        containerLogMaxFiles containerLogMaxWorkers eventBurst eventRecordQPS evictionMaxPodGracePeriod
        healthzPort imageGCHighThresholdPercent imageGCLowThresholdPercent iptablesDropBit
        iptablesMasqueradeBit kubeAPIBurst kubeAPIQPS maxParallelImagePulls maxPods nodeLeaseDurationSeconds
        nodeStatusMaxImages oomScoreAdj podsPerCore port readOnlyPort registryBurst registryPullQPS
        """,
    ),
    **_all(
        Scalar.INT64,
        """
        maxOpenFiles podPidsLimit
        """,
    ),
    **_all(
        Scalar.DURATION,
        """
        containerLogMonitorInterval cpuCFSQuotaPeriod cpuManagerReconcilePeriod
        evictionPressureTransitionPeriod fileCheckFrequency httpCheckFrequency imageMaximumGCAge
        imageMinimumGCAge nodeStatusReportFrequency nodeStatusUpdateFrequency runtimeRequestTimeout
        shutdownGracePeriod shutdownGracePeriodCriticalPods streamingConnectionIdleTimeout syncFrequency
        volumeStatsAggPeriod
        """,
    ),
    **_all(
        [str],
        """
        allowedUnsafeSysctls clusterDNS preloadedImagesVerificationAllowlist
        tlsCipherSuites
        """,
    ),
    **_all({ANY_KEY: str}, "cpuManagerPolicyOptions defaultPodSysctls qosReserved topologyManagerPolicyOptions"),
    **_all({ANY_KEY: Scalar.THRESHOLD}, "evictionHard evictionSoft"),
    **_all({ANY_KEY: Scalar.QUANTITY}, "kubeReserved systemReserved"),
    "evictionMinimumReclaim": {ANY_KEY: Scalar.RECLAIM},
    "evictionSoftGracePeriod": {ANY_KEY: Scalar.DURATION},
    "containerLogMaxSize": Scalar.QUANTITY,
    "reservedSystemCPUs": Scalar.CPUS,
    "hairpinMode": ("promiscuous-bridge", "hairpin-veth", "none"),
    "enforceNodeAllocatable": [
        ("pods", "none", *(f"{each}-reserved{end}" for each in ("system", "kube") for end in ("", "-compressible")))
    ],
    "apiVersion": ("kubelet.config.k8s.io/v1beta1",),
    "kind": ("KubeletConfiguration",),
    "cgroupDriver": ("cgroupfs", "systemd"),
    "cpuManagerPolicy": ("none", "static"),
    "memoryManagerPolicy": ("None", "Static"),
    "topologyManagerPolicy": ("none", "best-effort", "restricted", "single-numa-node"),
    "topologyManagerScope": ("container", "pod"),
    "authentication": {
        "anonymous": {"enabled": bool},
        "webhook": {"enabled": bool, "cacheTTL": Scalar.DURATION},
        "x509": {"clientCAFile": str},
    },
    "authorization": {
        "mode": ("AlwaysAllow", "Webhook"),
        "webhook": _all(Scalar.DURATION, "cacheAuthorizedTTL cacheUnauthorizedTTL"),
    },
    "crashLoopBackOff": {"maxContainerRestartPeriod": Scalar.DURATION},
    "featureGates": {ANY_KEY: bool},
    "logging": {
        "format": str,
        "flushFrequency": Scalar.ANYTHING,
        "verbosity": Scalar.INT32,
        "vmodule": [{"filePattern": str, "verbosity": Scalar.INT32}],
        "options": {ANY_KEY: Scalar.ANYTHING},
    },
    "memorySwap": {"swapBehavior": ("NoSwap", "LimitedSwap")},
    "memoryThrottlingFactor": Scalar.NUMBER,
    "registerWithTaints": [_all(str, "key value effect timeAdded")],
    "reservedMemory": [{"numaNode": Scalar.INT32, "limits": {ANY_KEY: Scalar.ANYTHING}}],
    "shutdownGracePeriodByPodPriority": [{"priority": Scalar.INT32, "shutdownGracePeriodSeconds": Scalar.INT64}],
    "staticPodURLHeader": {ANY_KEY: [str]},
    "tlsCurvePreferences": [Scalar.INT32],
    "tracing": {"endpoint": str, "samplingRatePerMillion": Scalar.INT32},
    "userNamespaces": {"idsPerPod": Scalar.INT64},
}

RANGES: Final[dict[str, tuple[int, int | None]]] = {
    **dict.fromkeys(("eventBurst", "eventRecordQPS", "kubeAPIBurst", "kubeAPIQPS", "maxOpenFiles"), (0, None)),
    **dict.fromkeys(("maxPods", "nodeLeaseDurationSeconds", "podsPerCore", "registryBurst"), (0, None)),
    **dict.fromkeys(("healthzPort", "port", "readOnlyPort"), (0, 65535)),
    **dict.fromkeys(("imageGCHighThresholdPercent", "imageGCLowThresholdPercent"), (0, 100)),
    **dict.fromkeys(("iptablesDropBit", "iptablesMasqueradeBit"), (0, 31)),
    "containerLogMaxFiles": (2, None),
    "containerLogMaxWorkers": (1, None),
    "maxParallelImagePulls": (1, None),
    "nodeStatusMaxImages": (-1, None),
    "oomScoreAdj": (-1000, 1000),
    "registryPullQPS": (0, None),
}
"""The least and the greatest value with which the kubelet starts."""

_SIGNALS: Final = (
    *(f"{each}.available" for each in ("memory", "nodefs", "imagefs", "containerfs", "pid", "allocatableMemory")),
    *(f"{each}.inodesFree" for each in ("nodefs", "imagefs", "containerfs")),
)
KEYS: Final[dict[str, tuple[str, ...]]] = {
    **_all(_SIGNALS, "evictionHard evictionMinimumReclaim evictionSoft evictionSoftGracePeriod"),
    **_all(("cpu", "memory", "ephemeral-storage", "pid"), "kubeReserved systemReserved"),
}
"""The maps in which any other key keeps the kubelet from starting."""
