# Prepares nodes for iSCSI volumes.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: iscsi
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
    iscsi:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      host:
        osPackages:
          - {name: open-iscsi, manager: Apt}
          - {name: iscsi-initiator-utils, manager: Dnf}
        kernelModules:
          - name: iscsi_tcp
        units:
          - {name: iscsid.service, state: Started}
