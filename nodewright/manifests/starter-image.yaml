# A NodeWright rolls packages out to the nodes that it selects. Save this as NAME.yaml, edit it, and then:
#
#   nodewright lint NAME.yaml              # check it
#   nodewright simulate NAME.yaml          # see the rollout, without a cluster
#   kubectl nodewright plan -f NAME.yaml   # see what it would do on your cluster
#   kubectl apply -f NAME.yaml             # start the rollout
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: "NAME"
spec:
  # The nodes to change. An empty selector selects every node. To try it on one node:
  #   kubectl label node <node> example.com/nodewright=enabled
  nodeSelectors:
    matchLabels:
      example.com/nodewright: enabled

  # How many nodes are changed at the same time. Use percent instead of count for a share of the nodes.
  interruptionBudget:
    count: 2

  # Halt if a changed node does not stay Ready. One failure is tolerated for every ten nodes that have passed.
  health:
    maxFailedPercent: 10

  # A package is a container image with scripts that run as root on the host.
  # `nodewright package new tuning` creates one.
  packages:
    tuning:
      image: registry.example.com/packages/tuning # without a tag
      version: 1.0.0 # the image's tag; raise it to upgrade

      # Files that the package's scripts can read. An edit runs only the config stage again.
      configMap:
        tuning.conf: |
          vm.swappiness=1

      # Cordon and drain each node, then reboot it. Other types: service, restartAllServices, noop.
      # interrupt:
      #   type: reboot

      # The interrupt above follows an install or upgrade. These follow an edit of a file in configMap.
      # configInterrupts: {tuning.conf: {type: reboot}}

      # Allow `kubectl nodewright package uninstall tuning`. The package needs uninstall steps.
      # uninstall:
      #   enabled: true

    # A second package, which starts on each node when the first is complete there.
    # drivers:
    #   image: registry.example.com/packages/drivers
    #   version: 2.0.0
    #   dependsOn:
    #     tuning: 1.0.0
