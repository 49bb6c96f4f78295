# Rolls out to production nodes one at a time, to test nodes in growing batches, and to all others 10% at a time.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: DeploymentPolicy
metadata:
  name: gpu-rollout
spec:
  resetBatchStateOnCompletion: true # start with the first batch again for the next rollout
  default: # nodes that no compartment selects
    budget:
      percent: 10
  compartments:
    - name: production
      selector:
        matchLabels:
          environment: production
      budget:
        count: 1
      strategy:
        fixed: # or linear (with delta), or exponential (with growthFactor)
          initialBatch: 1
          batchThreshold: 100 # percent of a batch that must succeed
          failureThreshold: 1 # stop the compartment after this many consecutive failed batches
          safetyLimit: 100 # failures no longer stop the compartment once progress reaches this percentage
    - name: test
      selector:
        matchLabels:
          environment: test
      budget:
        percent: 100 # a budget does not cap the batches of a strategy
      strategy:
        exponential:
          initialBatch: 1
          growthFactor: 2
