"""`explain`: why each node is waiting, since when, and what unblocks it."""
