# The dashboard and the alert rules as ConfigMaps, for Grafana's sidecar and for a Prometheus that mounts its rules:
#   kubectl apply -k deploy/monitoring
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: nodewright
generatorOptions:
  disableNameSuffixHash: true
configMapGenerator:
  - name: nodewright-dashboard
    files: [dashboard.json]
    options:
      labels:
        grafana_dashboard: "1"
  - name: nodewright-alerts
    files: [alerts.yaml]
