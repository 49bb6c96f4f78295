"""Computes what is true of a single node (`NodeFacts`), without looking at other nodes or at the clock."""
