# Some clusters, such as GKE, admit critical pods only in namespaces that have a quota for them. The quota is high
# enough to limit nothing, because a namespace such as kube-system may have many critical pods.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: nodewright-operator
spec:
  hard:
    pods: 1G
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [system-cluster-critical, system-node-critical]
