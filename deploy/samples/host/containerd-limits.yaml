# Lets new containers lock memory, as RDMA needs. Drains each node and restarts containerd.
# RKE2 and k3s have no containerd.service, so this fails there before any write; name their unit instead.
# Containers do not inherit a limit that containerd's base runtime spec sets, such as LimitNOFILE on EKS.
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
      revertAfter: 10m
      host:
        units:
          - name: containerd.service
            dropins:
              - name: zz-limits.conf
                content: |
                  [Service]
                  LimitMEMLOCK=infinity
