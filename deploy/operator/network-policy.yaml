# Allows ingress only on the ports that scrapers, kubelets and the API server (for admission) use. Egress is open,
# because the addresses of the API server and a trace collector differ between clusters. Package pods use the host
# network, where no NetworkPolicy applies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nodewright-operator
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: nodewright-operator
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
          protocol: TCP
        - port: probes
          protocol: TCP
        - port: webhooks
          protocol: TCP
