# Everything except the operator's pods: the namespace, the CRDs, the service account and its minimal RBAC rules.
# Apply this alone to run the operator outside the cluster with that account's token, as tests and the playground do.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - service-account.yaml
  - cluster-role.yaml
  - metrics-reader.yaml
  - role.yaml
  - user-roles.yaml
  - ../../crds
