# A package that reboots each GPU node. With maintenance-policy.yaml, it reboots two racks at a time.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: kernel
spec:
  nodeSelectors:
    matchLabels:
      pool: gpu
  priority: 150 # before drivers, which are built for the kernel
  interruptionBudget:
    count: 40
  workloads:
    protectFromAutoscalers: true # a drained node looks unused
  packages:
    kernel:
      version: 6.8.0
      image: ghcr.io/nvidia/skyhook-packages/kernel
      interrupt:
        type: reboot
