"""Prunes, defaults and validates custom resources by their CRD schema, with the messages of the API server."""
