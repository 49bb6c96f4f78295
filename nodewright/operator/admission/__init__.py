"""The admission webhooks (docs/spec/admission.md). They run in every replica and write nothing.

The module `handlers` registers the webhooks. Rules that need only the object itself are in `nodewright.api.validation`
and `nodewright.api.warnings`, which the `lint` command also uses. Rules that need other objects from the cluster are in
`uninstall_rules` and in the module of each kind.
"""
