# Prepares a new node before it takes workloads. Replace the sysctl with what your workloads need.
# Nodes must join with their labels and the start-up taint:
#   kubelet --register-with-taints=nodewright.nvidia.com=runtime-required:NoSchedule
# A Karpenter NodePool needs both of these. Without the second, it launches more nodes while a new one is cordoned.
#   startupTaints:
#     - {key: nodewright.nvidia.com, value: runtime-required, effect: NoSchedule}
#     - {key: node.kubernetes.io/unschedulable, effect: NoSchedule}
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: new-nodes
spec:
  nodeSelectors:
    matchLabels: {example.com/nodewright: enabled}
  additionalTolerations: [{key: nvidia.com/gpu, operator: Exists}] # GPU nodes often have this taint
  priority: 100 # after urgent fixes, before anything that waits for a window
  interruptionBudget: {percent: 10} # for the nodes that already serve
  health: {soak: 2m, maxFailed: 1, maxFailedPercent: 5} # halt for a bad change, not for one broken node
  runtimeRequired: true # the taint stays until every NodeWright with this field is complete on the node
  newNodeBudget: {percent: 100} # new nodes do not wait for each other
  packages:
    prepare:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      revertAfter: 10m # a node that becomes unreachable undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      host:
        sysctls:
          vm.max_map_count: 1048576
