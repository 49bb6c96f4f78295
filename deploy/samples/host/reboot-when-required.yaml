# Reboots the nodes whose operating system asks for it, 10% at a time. Add a MaintenancePolicy for windows.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: reboots
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget: {percent: 10}
  drainConfig: {timeout: 30m, onTimeout: Defer} # a node that cannot be drained goes last
  health: {stableFor: 1m, maxFailedPercent: 10}
  packages:
    os-updates:
      version: 1.0.0
      host: {rebootWhenRequired: true}
      interrupt: {type: reboot}
      interruptPolicy: IfNeeded
      driftDetection: {interval: 1h, mode: Repair}
