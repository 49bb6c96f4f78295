# Pulls the images of registry.example.com through a mirror. Replace both names.
# containerd reads the file for each pull, if its config_path is /etc/containerd/certs.d. Where it is not,
# the package fails before it writes anything, and names the setting to change.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: registry-mirror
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
    registry-mirror:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      revertAfter: 10m # a node that becomes unreachable undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      host:
        files:
          - path: /etc/containerd/certs.d/registry.example.com/hosts.toml
            content: |
              server = "https://registry.example.com"

              [host."https://mirror.example.com"]
                capabilities = ["pull", "resolve"]
