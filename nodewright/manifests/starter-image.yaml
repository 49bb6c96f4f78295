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
  prePullImages: true # a mistyped image costs no drain
  packages:
    tuning: # an image with scripts that run as root on the host; `nodewright package new tuning` creates one
      image: registry.example.com/packages/tuning # without a tag
      version: 1.0.0 # the image's tag; raise it to upgrade
      configMap: # files for the scripts; an edit runs only the config stage again
        tuning.conf: |
          vm.swappiness=1
      # Drain each node, then reboot it. Other types: service, restartAllServices, noop.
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
