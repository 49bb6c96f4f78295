# Not part of `deploy`. Apply these only to a cluster that has legacy objects, or to restore them (docs/migration.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - skyhook.nvidia.com_deploymentpolicies.yaml
  - skyhook.nvidia.com_skyhooks.yaml
