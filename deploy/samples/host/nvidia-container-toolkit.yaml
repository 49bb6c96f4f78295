# Keeps unprivileged pods from taking GPUs by setting NVIDIA_VISIBLE_DEVICES. The toolkit reads its file for each container.
# First let the device plugin pass devices as mounts: deviceListStrategy=volume-mounts.
# The toolkit must be installed on the host. The GPU Operator has its own copy; configure that one in its ClusterPolicy.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: nvidia-container-toolkit
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    nvidia-container-toolkit:
      version: 1.0.0
      uninstall: {enabled: true}
      host:
        configFiles:
          - path: /etc/nvidia-container-runtime/config.toml
            set:
              accept-nvidia-visible-devices-envvar-when-unprivileged: false
              accept-nvidia-visible-devices-as-volume-mounts: true
