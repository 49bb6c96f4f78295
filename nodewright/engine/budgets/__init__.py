"""Enforces the limits of MaintenancePolicies on unavailable nodes and open domains, across all NodeWrights (BUD).

- A node is *admitted* when all its policies allow its disruptive work to start. It then holds a *claim*.
- A policy's *room* is the number of additional nodes that may become unavailable.
- A *place* is a policy and the node's domain in it. A node's *site* is the tuple of all its places.
- A domain is *open* while one of its nodes holds a claim and is not ignored.
"""
