apiVersion: v2
name: nodewright
description: A Kubernetes operator that rolls out host changes to nodes in batches, with drains and reboots.
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.30.0-0"
keywords: [nodes, operator, rollout]
