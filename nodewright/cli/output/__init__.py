"""Command output: tables, JSON and YAML, the live view, the report and the simulation summary."""
