"""Caches results between reconciles. All of them can be recomputed, so losing them only costs time."""
