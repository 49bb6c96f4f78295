# Reboots on weekend nights only, two racks at a time. It applies to every NodeWright on the selected nodes.
# Try it:
#   nodewright simulate deploy/samples/kernel.yaml deploy/samples/maintenance-policy.yaml \
#     --nodes 32 --domains nvidia.com/gpu.clique=16 --start 2027-03-06T15:00:00Z \
#     --duration apply=45m-55m --report rollout.html
apiVersion: nodewright.nvidia.com/v1alpha1
kind: MaintenancePolicy
metadata:
  name: weekends
  annotations: # Helm, Flux and Argo CD leave the policy in place, so it also limits uninstalls
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  nodeSelector:
    matchLabels:
      pool: gpu
  maxUnavailable: # nodes that are down for other reasons count too
    count: 40
  topology:
    key: nvidia.com/gpu.clique
    maxDomains: 2
    together: true # a rack's nodes start in one batch, so its jobs are interrupted once
  timeZone: Europe/Berlin
  windows:
    - days: [Sat, Sun]
      start: "22:00"
      duration: 6h
  minRemaining: 45m # no node starts in the last 45 minutes
  freezes:
    - name: year-end
      from: "2027-12-20T00:00:00Z"
      until: "2028-01-03T00:00:00Z"
