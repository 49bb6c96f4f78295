# Bind this role to the scraper's service account:
#   kubectl create clusterrolebinding nodewright-metrics --clusterrole nodewright-metrics-reader \
#     --serviceaccount monitoring:prometheus
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nodewright-metrics-reader
rules:
  - nonResourceURLs: [/metrics]
    verbs: [get]
