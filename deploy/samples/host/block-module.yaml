# Unloads a vulnerable module and keeps it from loading. A node that is using the module fails.
# To reboot the nodes instead, add interrupt: {type: reboot}.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: block-module
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 5
  packages:
    block-module:
      version: 1.0.0
      uninstall: {enabled: true}
      host:
        kernelModules:
          - {name: tipc, state: Blocked}
