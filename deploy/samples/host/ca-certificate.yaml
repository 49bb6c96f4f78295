# Trusts a CA on Debian or Ubuntu. Drains each node and restarts containerd. First create the Secret:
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
      host:
        files:
          - path: /usr/local/share/ca-certificates/company-ca.crt
            mode: "0644"
            contentFrom:
              secretKeyRef: {name: company-ca, key: ca.crt}
        scripts:
          - name: trust-company-ca
            check: |
              openssl verify -no-CApath -no-CAstore -partial_chain -CAfile /etc/ssl/certs/ca-certificates.crt \
                /usr/local/share/ca-certificates/company-ca.crt || exit 1
            apply: update-ca-certificates
            # Scripts are undone before files are restored.
            undo: |
              rm -f /usr/local/share/ca-certificates/company-ca.crt /etc/ssl/certs/company-ca.pem
              update-ca-certificates
