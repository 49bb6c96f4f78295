# Reserves 256 MiB of huge pages and turns on the IOMMU in pass-through mode, on x86 and arm64.
# Drains and reboots each node.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: huge-pages
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    huge-pages:
      version: 1.0.0
      uninstall: {enabled: true}
      interrupt: {type: reboot}
      revertAfter: 10m
      host:
        kernelArguments:
          - intel_iommu=on
          - iommu.passthrough=1
          - hugepagesz=2M
          - hugepages=128
        sysfs:
          /sys/kernel/mm/transparent_hugepage/enabled: madvise
