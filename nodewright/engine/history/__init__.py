"""Stores revisions, records what happens to them, and starts automatic rollbacks (RBK)."""
