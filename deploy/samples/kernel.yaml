# A package that reboots each GPU node. With maintenance-policy.yaml, it reboots two racks at a time.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: kernel
spec:
  nodeSelectors:
    matchLabels:
      pool: gpu
  interruptionBudget:
    count: 40
  packages:
    kernel:
      version: 6.8.0
      image: ghcr.io/nvidia/skyhook-packages/kernel
      interrupt:
        type: reboot
