# Pulls the images of registry.example.com through a mirror. Replace both names.
# containerd reads the file for each pull, if its config_path is /etc/containerd/certs.d. Where it is not,
# the package fails before it writes anything, and names the setting to change.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: registry-mirror
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 2
  packages:
    registry-mirror:
      version: 1.0.0
      uninstall: {enabled: true}
      host:
        files:
          - path: /etc/containerd/certs.d/registry.example.com/hosts.toml
            content: |
              server = "https://registry.example.com"

              [host."https://mirror.example.com"]
                capabilities = ["pull", "resolve"]
