"""Host packages: brings a host to a declared state, and back (HST).

`kinds` turns a declaration into items, `item` is their interface, and `package` compares, applies and restores them.
"""
