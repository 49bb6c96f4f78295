# Raises the limits for inotify and the network. Pods with their own network namespace have their own somaxconn.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: sysctls
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 5
  packages:
    sysctls:
      version: 1.0.0
      uninstall: {enabled: true}
      host:
        sysctls:
          fs.inotify.max_user_instances: 8192
          fs.inotify.max_user_watches: 1048576
          net.core.rmem_max: 16777216
          net.core.wmem_max: 16777216
          net.core.somaxconn: 8192
          net.ipv4.tcp_rmem: 4096 131072 16777216
          net.ipv4.tcp_wmem: 4096 65536 16777216
