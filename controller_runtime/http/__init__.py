"""HTTP servers for probes, metrics and webhooks, with TLS and authorization.

Import the submodules directly. This package does not import them, so that programs without an HTTP server save the
memory that the web server library needs.
"""
