"""Removes a node's name from the text of a reason, so that nodes with the same reason can be shown as one group."""

import re
from collections.abc import Sequence
from typing import Final

NODE: Final = "<node>"
"""Stands for the node's name in a command. Put a name back before you show the command, so that it can be pasted."""


def of_any_node(text: str, node: str) -> str:
    """Replace the names of the node and its Job with `the node` and `its Job`, and in commands with `NODE`.

    A Job's name may contain only an altered or truncated form of the node's name. Job names are therefore also
    recognized by the hash at their end (CON-12).
    """
    name = rf"(?<![\w.-]){re.escape(node)}(?![\w.-])"
    text = re.sub(r"kubectl [^,;`)]*", lambda command: re.sub(name, NODE, command[0]), text)
    text = re.sub(rf"Job (?:\S*{re.escape(node)}\S*|[a-z0-9-]+-[0-9a-f]{{12}}(?![\w-]))", "its Job", text)
    return re.sub(rf"(?:node )?(?<!<){name}", "the node", text)


def of_group(text: str, nodes: Sequence[str]) -> str:
    """Word a text about the first of `nodes` for all of them. Its commands keep that node's name (GUA-7)."""
    if len(nodes) == 1:
        return text
    general = of_any_node(text, nodes[0])
    return f"{general.replace(NODE, nodes[0])}; likewise for the other nodes" if NODE in general else general
