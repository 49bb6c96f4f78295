# Shares the nodes with health agents and other operators. Keep the entries of those that you run.
# Try it:
#   nodewright simulate deploy/samples/gpu-driver.yaml deploy/samples/other-controllers.yaml \
#     --nodes 4 --fail node=node-0001:quarantine=1800
apiVersion: nodewright.nvidia.com/v1alpha1
kind: MaintenancePolicy
metadata:
  name: other-controllers
  annotations: # Helm, Flux and Argo CD leave the policy in place, so it also limits uninstalls
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  otherControllers:
    holds:
      - name: nvsentinel # it takes an uncordon as the end of its repair
        annotation: quarantineHealthEvent
      # With the label below, NVSentinel quarantines nothing. Only its conditions show a fault that a change causes.
      - {name: nvsentinel-xid, condition: SysLogsXIDError}
      - {name: nvsentinel-sxid, condition: SysLogsSXIDError}
      - {name: nvsentinel-bus, condition: SysLogsGPUFallenOff}
      - {name: nvsentinel-driver, condition: GpuDriverWatch}
      - {name: nvsentinel-mem, condition: GpuMemWatch}
      - {name: nvsentinel-pcie, condition: GpuPcieWatch}
      - {name: nvsentinel-nvlink, condition: GpuNvlinkWatch} # can be True on idle nodes without an IMEX daemon
      - {name: nvsentinel-nvswitchfatal, condition: GpuNvswitchFatalWatch}
      - {name: nvsentinel-inforom, condition: GpuInforomWatch}
      - {name: nvsentinel-sm, condition: GpuSmWatch}
      - {name: nvsentinel-mcu, condition: GpuMcuWatch}
      - {name: nvsentinel-pmu, condition: GpuPmuWatch}
      - {name: nvsentinel-thermal, condition: GpuThermalWatch}
      - {name: nvsentinel-power, condition: GpuPowerWatch}
      - name: gpu-operator
        label: nvidia.com/gpu-driver-upgrade-state
        values:
          - cordon-required
          - wait-for-jobs-required
          - pod-deletion-required
          - drain-required
          - pod-restart-required
          - validation-required
          - uncordon-required
          - upgrade-failed
      - name: network-operator
        label: nvidia.com/ofed-driver-upgrade-state
        values:
          - cordon-required
          - wait-for-jobs-required
          - pod-deletion-required
          - drain-required
          - node-maintenance-required
          - post-maintenance-required
          - pod-restart-required
          - validation-required
          - uncordon-required
          - upgrade-failed
      - name: kured # it needs --annotate-nodes
        annotation: weave.works/kured-reboot-in-progress
        whileCordoned: true # it also annotates the nodes that only wait for its lock
    labelsDuringChange: # these two would take a rollout's reboot for a fault
      k8saas.nvidia.com/ManagedByNVSentinel: "false"
      remediation.medik8s.io/exclude-from-remediation: "true"
