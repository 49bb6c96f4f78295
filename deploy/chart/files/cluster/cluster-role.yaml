# The operator's cluster-wide permissions. Add or remove a verb in the same commit as the code that uses it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nodewright-operator
rules:
  - apiGroups: [nodewright.nvidia.com]
    resources: [nodewrights]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [nodewright.nvidia.com]
    resources: [nodewrights/status]
    verbs: [patch]
  - apiGroups: [nodewright.nvidia.com]
    resources: [deploymentpolicies]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [nodewright.nvidia.com]
    resources: [maintenancepolicies]
    verbs: [get, list, watch]
  - apiGroups: [nodewright.nvidia.com]
    resources: [maintenancepolicies/status]
    verbs: [patch]
  # Legacy objects are mirrored. The only write to them removes a finalizer.
  - apiGroups: [skyhook.nvidia.com]
    resources: [skyhooks, deploymentpolicies]
    verbs: [list, watch, patch]
  # Each optional CRD is watched by name, to learn whether its kind is served.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames:
      - skyhooks.skyhook.nvidia.com
      - deploymentpolicies.skyhook.nvidia.com
      - maintenancepolicies.nodewright.nvidia.com
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [nodes/status]
    verbs: [patch]
  # Drains watch the pods of draining nodes and protected pods, never all pods. `delete` is for disableEviction, and
  # for package pods that the legacy operator left (MIG-5).
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Checked before a reboot: the budgets of pods that stay (SAF-12), and the volumes of evicted pods (SAF-14).
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims, persistentvolumes]
    verbs: [get]
  # Only for health checks with `devices` or `keepDevices`.
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices]
    verbs: [list, watch]
  # Events of cluster-scoped objects are in the namespace `default`, others in their object's namespace.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # To authorize clients of the metrics endpoint.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  # To write the CA bundle to its own webhook configurations, which it finds by label.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: nodewright-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: nodewright-operator
subjects:
  - kind: ServiceAccount
    name: nodewright-operator
    namespace: nodewright
