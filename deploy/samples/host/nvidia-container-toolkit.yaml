# Keeps unprivileged pods from taking GPUs by setting NVIDIA_VISIBLE_DEVICES. The toolkit reads its file for each container.
# First let the device plugin pass devices as mounts: deviceListStrategy=volume-mounts.
# The toolkit must be installed on the host. The GPU Operator has its own copy; configure that one in its ClusterPolicy.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: nvidia-container-toolkit
spec:
  nodeSelectors:
    matchLabels: {example.com/nodewright: enabled}
  additionalTolerations: [{key: nvidia.com/gpu, operator: Exists}] # GPU nodes often have this taint
  priority: 100 # after urgent fixes, before anything that waits for a window
  interruptionBudget: {percent: 10} # at least one node
  health: {soak: 2m, maxFailed: 1, maxFailedPercent: 5} # halt for a bad change, not for one broken node
  runtimeRequired: true # a node that joins with the start-up taint gets this before any workload
  newNodeBudget: {percent: 100} # such nodes do not wait for each other
  packages:
    nvidia-container-toolkit:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      host:
        configFiles:
          - path: /etc/nvidia-container-runtime/config.toml
            set:
              accept-nvidia-visible-devices-envvar-when-unprivileged: false
              accept-nvidia-visible-devices-as-volume-mounts: true
