"""Sends the operator's writes to the API server in the required order, and retries writes that are rejected."""
