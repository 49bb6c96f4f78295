# Prepares nodes for iSCSI volumes.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: iscsi
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 2
  packages:
    iscsi:
      version: 1.0.0
      uninstall: {enabled: true}
      host:
        osPackages:
          - {name: open-iscsi, manager: Apt}
          - {name: iscsi-initiator-utils, manager: Dnf}
        kernelModules:
          - name: iscsi_tcp
        units:
          - {name: iscsid.service, state: Started}
