"""Access to the cluster.

The module `session` connects, `view` reads what the operator would see, and `changes` makes all writes.
"""
