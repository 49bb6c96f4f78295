# Save this as NAME.yaml and edit it. `nodewright init --list` has recipes for common jobs.
#   nodewright lint NAME.yaml              # check it
#   nodewright simulate NAME.yaml          # see the rollout, without a cluster
#   kubectl nodewright plan -f NAME.yaml   # see what it would do on your cluster
#   kubectl apply -f NAME.yaml             # start the rollout
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata:
  name: "NAME"
spec:
  # The nodes to change. Give one node this label to try it there.
  nodeSelectors:
    matchLabels: {example.com/nodewright: enabled}
  priority: 100 # lower goes first: urgent fixes have 10, settings 100 (150 with an interrupt), drivers 300
  interruptionBudget: {percent: 10} # how many nodes change at a time; at least one
  health: {maxFailed: 1, maxFailedPercent: 5} # halt for a bad change, not for one broken node
  runtimeRequired: true # a node that joins with the start-up taint gets this before any workload
  newNodeBudget: {percent: 100} # such nodes do not wait for each other
  packages:
    tuning: # for a package with its own image, see `nodewright init --image`
      version: 1.0.0 # an edit needs no new version
      uninstall: {enabled: true} # deleting the NodeWright undoes the change
      revertAfter: 10m # a node that becomes unreachable undoes the change
      driftDetection: {interval: 24h, mode: Repair} # restore it where it is lost
      # Each setting takes effect and survives a reboot. Remove one, and the original returns.
      # There are also osPackages, files, lines, kernelModules, sysfs, kernelArguments, units and scripts.
      host:
        sysctls:
          vm.swappiness: 1
      # Drain each node, then reboot it. Other types: service, restartAllServices, noop.
      # interrupt:
      #   type: reboot
      # interruptPolicy: IfNeeded
    # A second package, which starts on each node when the first is complete there.
    # drivers:
    #   image: registry.example.com/packages/drivers
    #   version: 2.0.0
    #   dependsOn:
    #     tuning: 1.0.0
