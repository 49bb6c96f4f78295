# Roles for users and their automation. Bind the first two with ClusterRoleBindings.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nodewright-view
rules:
  - apiGroups: [nodewright.nvidia.com]
    resources: [nodewrights, deploymentpolicies, maintenancepolicies]
    verbs: [get, list, watch]
  # Legacy objects that remain after a migration (kubectl nodewright migrate).
  - apiGroups: [skyhook.nvidia.com]
    resources: [skyhooks, deploymentpolicies]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # Stages are Jobs in the operator's namespace. To hide pods in other namespaces, bind this role with a RoleBinding
  # there, and grant the cluster-wide rules above through your own ClusterRole.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [pods, pods/log, configmaps]
    verbs: [get, list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [get, list, watch]
  # To find the operator and its version, and to read the history.
  - apiGroups: [apps]
    resources: [deployments, controllerrevisions]
    verbs: [get, list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # To show what would block a drain.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nodewright-admin
rules:
  - apiGroups: [nodewright.nvidia.com]
    resources: [nodewrights, deploymentpolicies, maintenancepolicies]
    verbs: [get, list, watch, create, update, patch, delete]
  # A Skyhook is deleted when its NodeWright has taken over; it is never modified.
  - apiGroups: [skyhook.nvidia.com]
    resources: [skyhooks, deploymentpolicies]
    verbs: [get, list, watch, delete]
  # To reset the batch state.
  - apiGroups: [nodewright.nvidia.com]
    resources: [nodewrights/status]
    verbs: [patch]
  # Node state is in annotations, `ignore` is a label.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch]
  # A failed interrupt runs again when its Job is deleted.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, delete]
  - apiGroups: [""]
    resources: [pods, pods/log, configmaps]
    verbs: [get, list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [deployments, controllerrevisions]
    verbs: [get, list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list]
---
# For `kubectl nodewright diff --hosts`, in addition to a role above. Its privileged Jobs amount to root on every node.
# Bind it with a RoleBinding in the operator's namespace, never with a ClusterRoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nodewright-inspect
rules:
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [create, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
