apiVersion: v1
kind: Namespace
metadata:
  name: nodewright
  labels:
    # Package pods are privileged, because they change their host.
    pod-security.kubernetes.io/enforce: privileged
