"""Reads JSON, YAML and TOML, and edits one key at a time without rewriting the rest of the text (CFG-1).

`documents` is the entry. It imports the library of a format only when a file of that format is read.
"""
