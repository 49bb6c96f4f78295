# Trusts a CA. Drains each node and restarts containerd. First create the Secret:
#   kubectl -n nodewright create secret generic company-ca --from-file=ca.crt
# After replacing the certificate, raise the version.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: ca-certificate
spec:
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled
  interruptionBudget:
    count: 1
  packages:
    ca-certificate:
      version: 1.0.0
      uninstall: {enabled: true}
      interrupt: {type: service, services: [containerd]}
      revertAfter: 10m
      host:
        files:
          - path: /usr/local/share/ca-certificates/company-ca.crt
            mode: "0644"
            contentFrom:
              secretKeyRef: {name: company-ca, key: ca.crt}
        scripts:
          - name: trust-company-ca
            check: |
              bundle=/etc/ssl/certs/ca-certificates.crt
              if command -v update-ca-trust >/dev/null; then bundle=/etc/pki/tls/certs/ca-bundle.crt; fi
              openssl verify -no-CApath -no-CAstore -partial_chain -CAfile $bundle \
                /usr/local/share/ca-certificates/company-ca.crt || exit 1
            apply: |
              if command -v update-ca-trust >/dev/null; then
                cp /usr/local/share/ca-certificates/company-ca.crt /etc/pki/ca-trust/source/anchors/
                update-ca-trust
              else
                update-ca-certificates
              fi
            # Scripts are undone before files are restored.
            undo: |
              if command -v update-ca-trust >/dev/null; then
                rm -f /etc/pki/ca-trust/source/anchors/company-ca.crt
                update-ca-trust
              else
                rm -f /usr/local/share/ca-certificates/company-ca.crt /etc/ssl/certs/company-ca.pem
                update-ca-certificates
              fi
