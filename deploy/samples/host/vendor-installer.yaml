# Runs a vendor's installer until the right version is installed. Adapt the three commands, and store the installer:
#   kubectl -n nodewright create configmap vendor-installer --from-file=install.sh
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: vendor-installer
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
    vendor-installer:
      version: 1.0.0
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      driftDetection: {interval: 12h} # report another version, but do not run the installer again
      host:
        files:
          - path: /opt/vendor/install.sh
            mode: "0755"
            contentFrom:
              configMapKeyRef: {name: vendor-installer, key: install.sh}
        scripts:
          - name: vendor-agent
            check: test "$(cat /opt/vendor/version 2>/dev/null)" = 4.2.0
            apply: /opt/vendor/install.sh --version 4.2.0
            undo: /opt/vendor/install.sh --uninstall
