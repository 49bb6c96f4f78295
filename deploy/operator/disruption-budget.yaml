# Drains, including the operator's own, evict one replica at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nodewright-operator
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: nodewright-operator
