# Runs two packages on every node outside the control plane, five nodes at a time.
# On each node, `drivers` waits for `tuning`.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: demo
spec:
  nodeSelectors:
    matchExpressions:
      - key: node-role.kubernetes.io/control-plane
        operator: DoesNotExist
  interruptionBudget:
    count: 5
  packages:
    tuning:
      version: 1.2.3
      image: ghcr.io/nvidia/skyhook-packages/tuning
      configMap:
        tuning.conf: |
          vm.swappiness=1
    drivers:
      version: 2.0.0
      image: ghcr.io/nvidia/skyhook-packages/drivers
      dependsOn:
        tuning: 1.2.3
