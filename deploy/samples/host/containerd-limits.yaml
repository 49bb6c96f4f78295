# Sets the limits that new containers inherit. Drains each node and restarts containerd.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: containerd-limits
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    containerd-limits:
      version: 1.0.0
      uninstall: {enabled: true}
      interrupt: {type: service, services: [containerd]}
      host:
        units:
          - name: containerd.service
            dropins:
              - name: 90-limits.conf
                content: |
                  [Service]
                  LimitMEMLOCK=infinity
                  LimitNOFILE=1048576
