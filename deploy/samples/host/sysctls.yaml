# Raises the limits for inotify and the network. Pods with their own network namespace have their own somaxconn.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: sysctls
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
    sysctls:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      revertAfter: 10m # a node that becomes unreachable undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      host:
        sysctls:
          fs.inotify.max_user_instances: 8192
          fs.inotify.max_user_watches: 1048576
          net.core.rmem_max: 16777216
          net.core.wmem_max: 16777216
          net.core.somaxconn: 8192
          net.ipv4.tcp_rmem: 4096 131072 16777216
          net.ipv4.tcp_wmem: 4096 65536 16777216
