# Pulls the images of registry.example.com through a mirror. Replace both names.
# containerd reads the file for each pull, if its registry config_path includes /etc/containerd/certs.d.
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
