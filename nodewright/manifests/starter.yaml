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

  # This package declares the state of the host. For a package with its own image, see `nodewright init --image`.
  packages:
    tuning:
      version: 1.0.0 # an edit needs no new version

      # Each setting takes effect and survives a reboot. Remove one, and the original returns.
      # There are also osPackages, files, lines, kernelModules, sysfs, kernelArguments, units and scripts.
      host:
        sysctls:
          vm.swappiness: 1

      # Cordon and drain each node, then reboot it, also after an edit. Other types: service, restartAllServices, noop.
      # interrupt:
      #   type: reboot

      # Restore the originals when this NodeWright is deleted, and allow `kubectl nodewright package uninstall tuning`.
      # uninstall:
      #   enabled: true

    # A second package, which starts on each node when the first is complete there.
    # drivers:
    #   image: registry.example.com/packages/drivers
    #   version: 2.0.0
    #   dependsOn:
    #     tuning: 1.0.0
