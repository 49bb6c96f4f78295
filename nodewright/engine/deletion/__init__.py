"""Plans the cleanup when a NodeWright is deleted or no longer selects a node (ROL-1, CHG-11, CHG-12)."""
