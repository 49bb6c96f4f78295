# Runs a vendor's installer until the right version is installed. Adapt the three commands, and store the installer:
#   kubectl -n nodewright create configmap vendor-installer --from-file=install.sh
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: vendor-installer
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 2
  packages:
    vendor-installer:
      version: 1.0.0
      uninstall: {enabled: true}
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
