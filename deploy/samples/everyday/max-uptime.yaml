# Reboot each node that has been up for more than 30 days.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: max-uptime
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  priority: 1000 # other NodeWrights do not wait for this one
  interruptionBudget: {percent: 10}
  drainConfig: {timeout: 30m, onTimeout: Defer} # a node that cannot be drained goes last
  health: {stableFor: 1m, maxFailedPercent: 10}
  packages:
    reboot:
      version: 1.0.0
      host: {maxUptime: 720h}
      interrupt: {type: reboot}
      interruptPolicy: IfNeeded
      driftDetection: {interval: 24h, mode: Repair}
