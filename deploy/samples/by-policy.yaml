# A NodeWright that is rolled out by the compartments of deployment-policy.yaml: apply both files.
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: gpu-tuning
spec:
  priority: 400 # after the GPU driver
  deploymentPolicy: gpu-rollout
  packages:
    tuning:
      version: 1.2.3
      image: ghcr.io/nvidia/skyhook-packages/tuning
