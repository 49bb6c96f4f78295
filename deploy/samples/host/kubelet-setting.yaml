# Lets the kubelet pull images in parallel. Drains each node and restarts the kubelet.
# The path is kubeadm's; use the file that your kubelet's --config names.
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
      host:
        lines:
          - path: /var/lib/kubelet/config.yaml
            match: "^serializeImagePulls:"
            line: "serializeImagePulls: false"
