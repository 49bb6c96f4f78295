# The generated CRDs. `deploy` includes them. To apply only the CRDs, run `kubectl apply --server-side -k crds`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodewright.nvidia.com_deploymentpolicies.yaml
  - nodewright.nvidia.com_maintenancepolicies.yaml
  - nodewright.nvidia.com_nodewrights.yaml
