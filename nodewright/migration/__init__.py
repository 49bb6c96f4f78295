"""Migration from the legacy group `skyhook.nvidia.com` (MIG-1 to MIG-7).

The migration copies each legacy object to a *mirror*, an object with the same name in the new API group. It waits for
the old operator to finish, and then *adopts* the nodes: it copies their legacy labels, annotations and conditions to
the new prefix. After a delay it removes the legacy ones.

`legacy`, `hold`, `mirror`, `adoption`, `prune` and `guard` are pure decisions; `kinds`, `controller` and `writes` do
the I/O. The operator runs the migration beside the main controller. The engine sees only a `MigrationHold`.
"""
