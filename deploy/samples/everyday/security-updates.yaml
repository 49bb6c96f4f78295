# Security updates on Saturday nights. A node without any stays in service.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata: {name: security-updates}
spec:
  nodeSelectors:
    matchLabels: {example.com/nodewright: enabled}
  priority: 1000 # other NodeWrights do not wait for this one
  interruptionBudget: {percent: 10}
  drainConfig: {timeout: 30m, onTimeout: Defer} # a node that cannot be drained goes last
  health: {soak: 10m, maxFailedPercent: 10}
  packages:
    updates:
      version: 1.0.0
      host:
        osUpdates: {scope: Security}
      interrupt: {type: reboot}
      interruptPolicy: IfNeeded
      driftDetection: {interval: 24h, mode: Repair}
---
# The window holds the interrupts of every NodeWright on these nodes.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: MaintenancePolicy
metadata: {name: saturday-nights}
spec:
  nodeSelector:
    matchLabels: {example.com/nodewright: enabled}
  timeZone: UTC
  windows:
    - {days: [Sat], start: "22:00", duration: 8h}
