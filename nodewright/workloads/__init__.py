"""Builds the Jobs and ConfigMaps that the operator creates, and reads the labels and annotations of Jobs.

`jobs` and `configmaps` build request bodies. `inputs` checks whether a Job still matches the spec. `claims` identifies
the NodeWright, package, stage and node that a Job belongs to. All functions are pure. The returned bodies share nested
objects, so do not modify them.
"""
