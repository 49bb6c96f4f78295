# Gives whole CPUs to the containers of Guaranteed pods. Drains each node and restarts the kubelet.
# The static policy needs reserved CPU time. The agent removes cpu_manager_state, also for the undo.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: cpu-manager
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    cpu-manager:
      version: 1.0.0
      uninstall: {enabled: true}
      interrupt: {type: service, services: [kubelet]}
      revertAfter: 10m
      host:
        kubelet:
          cpuManagerPolicy: static
          systemReserved: {cpu: 500m}
