"""Command output: tables, JSON and YAML, and the simulation summary. It does not read from the cluster."""
