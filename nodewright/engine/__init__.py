"""Turns a snapshot of the cluster into a plan for one NodeWright. It uses no client, event loop or clock.

Start at `plan`, which calls the `steps` in order. The rules are in `node` (what is true on one node), `disruption`
(cordon and drain), `constraints` (whether a node may start), `rollout` (batches), `writes` and `status`. `deletion`
plans a NodeWright that is being deleted, and `cache` keeps results whose inputs have not changed.
"""
