"""Pulls images to a node before it is selected for a batch (WRK-2).

`constraints/pulls` keeps the node from starting until its images are pulled.
"""
