"""Decides what a node's stages must wait for: the cordon, the drain and other interrupts."""
