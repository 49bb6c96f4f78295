"""A released name is kept permanently, so a new one is either private or in the documented API."""

import re

from tests.promises.history import CHECKOUT
from tests.promises.surface import describe
from tests.promises.test_surface import internal_names, of_kind

SAMPLE = """
LIMIT = _LIMIT = 1
def _helper(): ...
class _Hidden:
    def method(self): ...
class Actor(Enum):
    NEW_MEMBER = 1
class Rule(NamedTuple):
    new_field: int = 0
    def method(self): ...
    def _method(self): ...
"""


def new_names(source):
    released = of_kind("module")
    for line in (*of_kind("python"), *internal_names()):
        path, _, parameters = line.partition("(")
        released |= {path, *(f"{path}.{each}" for each in re.findall(r"\w+", parameters))}
    return sorted(of_kind("undocumented", describe(source, "undocumented")) - released)


def test_no_new_name_is_public_outside_the_documented_api():
    names = new_names(CHECKOUT)

    assert not names, "\n".join(["begin these names with _, or move them to a module that begins with _:", *names])


def test_new_modules_names_and_methods_are_noticed_but_not_fields_or_private_ones(tmp_path):
    files = dict.fromkeys(("model/stalls", "model/_new", "_package/new", "api/new"), SAMPLE) | {"model/new": ""}
    for name, text in files.items():
        path = tmp_path / f"nodewright/{name}.py"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    assert new_names(tmp_path) == [
        "nodewright.model.new",
        "nodewright.model.stalls:LIMIT",
        "nodewright.model.stalls:Rule.method",
    ]
