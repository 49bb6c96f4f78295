"""Admission webhooks, served over TLS with a certificate that is renewed automatically.

The module `review` defines the request and response types. The module `handlers` registers handlers and
provides the HTTP routes. This package does not import the submodules that need the web server or
`cryptography`, so import those directly.
"""

from controller_runtime.webhook.review import (
    AdmissionRequest,
    Admitted,
    Cause,
    Operation,
    allow,
    decode_field,
    decode_fields,
    deny,
    patch,
)

__all__ = [
    "AdmissionRequest",
    "Admitted",
    "Cause",
    "Operation",
    "allow",
    "decode_field",
    "decode_fields",
    "deny",
    "patch",
]
