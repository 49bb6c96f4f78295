# Lets the kubelet pull images in parallel. Drains each node and restarts the kubelet.
# The agent finds the kubelet's configuration. It changes nothing if one of the kubelet's flags overrides the field.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: kubelet-setting
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    kubelet-setting:
      version: 1.0.0
      uninstall: {enabled: true}
      interrupt: {type: service, services: [kubelet]}
      revertAfter: 10m
      host:
        kubelet:
          serializeImagePulls: false
