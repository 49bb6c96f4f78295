"""Parses YAML as `kubectl` does, into JSON values only (CLI-13).

kubectl's YAML library reads YAML 1.1 booleans (`y`, `on`), Go-style numbers (`1e6`, `0o17`, no base 60), and dates as
strings, and converts keys to strings. JSON documents may follow each other without `---`. A value that JSON cannot
represent, or an excessive alias expansion, raises a `yaml.YAMLError` with its position.
"""

import contextlib
import json
import math
import re
import struct
from typing import Any, Final

import yaml

MOST_VALUES: Final = 1_000_000
"""The maximum number of values in a document after its aliases are expanded."""
_MOST_EXPORTED: Final = 20_000_000
"""Replaces `MOST_VALUES` for exports, such as the nodes or pods of a large cluster."""
_PREFIX: Final = "tag:yaml.org,2002:"
_BOOLEANS: Final = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
}
_NULLS: Final = frozenset({"", "~", "null", "Null", "NULL"})
_SPECIAL: Final = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_INTEGERS: Final = (
    (re.compile(r"([-+]?)(0|[1-9][0-9]*)"), 10),
    (re.compile(r"([-+]?)0[xX]([0-9a-fA-F]+)"), 16),
    (re.compile(r"([-+]?)0[oO]?([0-7]+)"), 8),
    (re.compile(r"([-+]?)0[bB]([01]+)"), 2),
)
_BLANKS: Final = re.compile(r"[ \t\r\n]*")
_LEAST, _MOST = -(2**63), 2**64 - 1
_LONGEST_NUMBER: Final = 512
_TAGS: Final = frozenset(
    _PREFIX + name for name in ("str", "bool", "int", "float", "null", "timestamp", "seq", "map", "merge")
)


class _Values(yaml.constructor.SafeConstructor, yaml.resolver.Resolver):
    """Turns parsed YAML into the JSON values that kubectl would send."""

    def resolve(self, kind: type[yaml.Node], value: Any, implicit: Any) -> Any:
        """Return the YAML tag (the type) of a YAML node. For an unquoted scalar, the tag depends on the text."""
        if kind is yaml.ScalarNode and implicit[0]:
            return _PREFIX + _kind_of(str(value))
        return super().resolve(kind, value, implicit)  # type: ignore[no-untyped-call]

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Expand the YAML merge key `<<` in place. Merged keys override the keys that are written before the `<<`."""
        taken = []
        for pair in node.value:
            part = yaml.MappingNode(node.tag, [pair], node.start_mark, node.end_mark)
            if pair[0].tag == _PREFIX + "merge":
                super().flatten_mapping(part)
            taken += part.value
        node.value = taken

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        """Construct the value of a YAML node, and reject tags that JSON cannot represent."""
        if node.tag not in _TAGS:
            _refuse(node, f"the tag {node.tag.removeprefix(_PREFIX)!r} has no JSON equivalent")
        if isinstance(node, yaml.ScalarNode):
            return _value(node)
        return super().construct_object(node, deep)

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Construct an object. Scalar keys are converted to strings, and duplicate keys are rejected."""
        own = {id(key) for key, _ in node.value if key.tag != _PREFIX + "merge"}
        self.flatten_mapping(node)
        found: dict[Any, Any] = {}
        merged: set[str] = set()
        for key_node, value_node in node.value:
            if not isinstance(key_node, yaml.ScalarNode):
                _refuse(key_node, "a key must be a string")
            key = key_of(key_node)
            if key in found and id(key_node) in own and key not in merged:
                _refuse(key_node, f"duplicate key {key!r}")
            (merged.discard if id(key_node) in own else merged.add)(key)
            found[key] = self.construct_object(value_node, deep=deep)
        return found

    def construct_yaml_map(self, node: yaml.MappingNode) -> Any:
        """Construct the whole mapping before yielding it, so that an anchor cannot contain itself."""
        yield self.construct_mapping(node, deep=True)


_Values.add_constructor(_PREFIX + "map", _Values.construct_yaml_map)  # type: ignore[type-var]


class Loader(_Values, yaml.SafeLoader):
    """Loads plain JSON values."""

    def __init__(self, text: str) -> None:
        self._is_json = _json_stream(text, starts=("{",)) is not None
        super().__init__(text)

    def parse_document_start(self) -> Any:
        """Accept JSON documents without `---` between them, as `jq '.items[]'` prints them."""
        if self._is_json and self.check_token(yaml.FlowMappingStartToken):
            return self.parse_implicit_document_start()  # type: ignore[no-untyped-call]
        return super().parse_document_start()  # type: ignore[no-untyped-call]

    def scan_to_next_token(self) -> None:
        """Accept a tab between tokens, except as YAML indentation."""
        super().scan_to_next_token()
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key or self._is_json):
            self.forward()
            super().scan_to_next_token()

    def scan_plain_spaces(self, indent: int, start_mark: Any) -> Any:
        """Treat a tab inside an unquoted string as a space."""
        length = 0
        while self.peek(length) in " \t":
            length += 1
        blanks = self.prefix(length)
        if "\t" not in blanks:
            return super().scan_plain_spaces(indent, start_mark)
        self.forward(length)
        return super().scan_plain_spaces(indent, start_mark) if self.peek() in "\r\n" else [blanks]


class _ExportLoader(_Values, yaml.composer.Composer):
    """Loads the same values with libyaml's parser, which is several times faster on exports of a whole cluster.

    The YAML node tree is still built in Python, because libyaml crashes when it builds the tree of deeply nested input.
    """

    def __init__(self, text: str) -> None:
        yaml.constructor.SafeConstructor.__init__(self)
        yaml.resolver.Resolver.__init__(self)
        yaml.composer.Composer.__init__(self)
        parser: Any = yaml.CSafeLoader(text)
        self.check_event, self.peek_event, self.get_event = parser.check_event, parser.peek_event, parser.get_event


class Dumper(yaml.SafeDumper):
    """Writes YAML that kubectl reads back unchanged. Unlike PyYAML's dumper, it quotes strings like `y` and `1e3`."""

    def represent_str(self, data: str) -> yaml.ScalarNode:
        """Quote a string that kubectl would read as another type."""
        return self.represent_scalar(_PREFIX + "str", data, style=None if _kind_of(data) == "str" else "'")


Dumper.add_representer(str, Dumper.represent_str)


def load_all(text: str) -> list[Any]:
    """Return the value of every JSON or YAML document in the text.

    Raises:
        yaml.YAMLError: the text is neither JSON nor YAML.
        RecursionError: the text is nested too deeply.
    """
    documents = _json_stream(text, starts=("{", "["))
    if documents is not None:
        return documents
    if yaml.__with_libyaml__:
        with contextlib.suppress(yaml.YAMLError):  # `Loader` reports the error, with the same text as for manifests
            return _values(_ExportLoader(text))
    return _values(Loader(text))


def _values(loader: Loader | _ExportLoader) -> list[Any]:
    found = []
    while loader.check_node():
        node = loader.get_node()
        if node is not None:
            check_size(node, most=_MOST_EXPORTED)
            found.append(loader.construct_document(node))
    return found


def _json_stream(text: str, *, starts: tuple[str, ...]) -> list[Any] | None:
    """Parse the text as a sequence of JSON documents. Return None if it is not such a sequence."""
    decoder = json.JSONDecoder(parse_float=lambda number: _as_json(float(number)))
    at, found = _after_blanks(text, 0), []
    while text.startswith(starts, at):
        try:
            value, end = decoder.raw_decode(text, at)
        except ValueError:
            return None
        found.append(value)
        at = _after_blanks(text, end)
    return found if at == len(text) else None


def _after_blanks(text: str, at: int) -> int:
    found = _BLANKS.match(text, at)
    return found.end() if found else at


def check_size(node: yaml.Node, *, most: int = MOST_VALUES) -> None:
    """Check the size of a document with its aliases expanded.

    Raises:
        yaml.YAMLError: the document has more than `most` values, or an anchor contains itself.
    """
    sizes: dict[int, int] = {}
    under_way: set[int] = set()
    stack = [(node, False)]
    while stack:
        size, below_done = stack.pop()
        children = _children(size)
        if below_done:
            under_way.discard(id(size))
            sizes[id(size)] = 1 + sum(sizes[id(child)] for child in children)
            if sizes[id(size)] > most:
                _refuse(size, f"its aliases expand to more than {most} values")
        elif id(size) in under_way:
            _refuse(size, "an anchor contains itself")
        elif id(size) not in sizes:
            under_way.add(id(size))
            stack.append((size, True))
            stack.extend((child, False) for child in children if id(child) not in sizes)


def _children(node: yaml.Node) -> list[yaml.Node]:
    if isinstance(node, yaml.MappingNode):
        return [each for pair in node.value for each in pair]
    return list(node.value) if isinstance(node, yaml.SequenceNode) else []


def _kind_of(text: str) -> str:
    if text in _BOOLEANS:
        return "bool"
    if text in _NULLS:
        return "null"
    if text == "<<":
        return "merge"
    number = _number(text)
    return "str" if number is None else "int" if isinstance(number, int) else "float"


def _number(text: str) -> int | float | None:
    """Parse a number as Go does. Return None if the text is not a number."""
    if _SPECIAL.fullmatch(text):
        return math.nan if text.endswith(("nan", "NaN", "NAN")) else math.inf
    if len(text) > _LONGEST_NUMBER or not text[:1] or text[0] not in "+-.0123456789":
        return None
    plain = text.replace("_", "") if text[0] != "." else text
    for pattern, base in _INTEGERS:
        found = pattern.fullmatch(plain)
        if found is not None:
            whole = int(found[1] + found[2], base)
            if _LEAST <= whole <= _MOST:
                return whole
    if _FLOAT.fullmatch(plain):
        value = float(plain)
        return value if math.isfinite(value) else None
    return None


def _value(node: yaml.ScalarNode) -> Any:
    text, kind = str(node.value), node.tag.removeprefix(_PREFIX)
    match kind:
        case "bool" if text in _BOOLEANS:
            return _BOOLEANS[text]
        case "null" if text in _NULLS:
            return None
        case "int" | "float":
            number = _number(text)
            if isinstance(number, float) and not math.isfinite(number):
                _refuse(node, f"{text} is not a valid JSON value")
            if number is not None and (kind == "float" or isinstance(number, int)):
                return _as_json(number)
        case "str" | "timestamp":
            return _readable(node, text)
        case "merge":
            return text
        case _:
            pass
    return _refuse(node, f"{text[:60]!r} is not a valid {kind}")


def _readable(node: yaml.Node, text: str) -> str:
    try:
        text.encode()
    except UnicodeEncodeError:
        try:  # JSON writes a character beyond U+FFFF as two escapes, which YAML reads as two halves
            return text.encode("utf-16", "surrogatepass").decode("utf-16")
        except UnicodeDecodeError:
            _refuse(node, "a string contains an invalid Unicode character (a lone surrogate)")
    return text


def value_of(node: yaml.ScalarNode) -> Any:
    """Return a scalar's JSON value. Raises yaml.YAMLError if it has none."""
    return _value(node)


def key_of(node: yaml.ScalarNode) -> str:
    """Convert a YAML mapping key to the string that kubectl would use as the JSON key.

    Raises:
        yaml.YAMLError: the key is null or is not a JSON value.
    """
    value = _value(node)
    if value is None:
        _refuse(node, "a key is null")
    if isinstance(value, bool):
        return "true" if value else "false"
    number = _number(str(node.value)) if isinstance(value, int | float) else None
    return _float_key(number) if isinstance(number, float) else str(value)


def _as_json(number: float) -> int | float:
    """Convert a whole float such as `5.0` or `1e6` to an integer, as Go's JSON encoder does."""
    return int(number) if isinstance(number, float) and number.is_integer() and abs(number) <= _MOST else number


def _float_key(number: float) -> str:
    """Format like Go's `FormatFloat(number, 'g', -1, 32)`: with the fewest digits that keep the float32 value."""
    single = _single(number)
    if math.isinf(single):
        return ".inf" if single > 0 else "-.inf"
    digits = next((n for n in range(8) if _single(float(f"{single:.{n}e}")) == single), 8)
    text = f"{single:.{digits}e}"
    exponent = int(text.partition("e")[2])
    return f"{single:.{max(digits - exponent, 0)}f}" if -4 <= exponent < 6 else text


def _single(number: float) -> float:
    try:
        return float(struct.unpack("f", struct.pack("f", number))[0])
    except OverflowError:
        return math.copysign(math.inf, number)


def _refuse(node: yaml.Node, problem: str) -> Any:
    raise yaml.constructor.ConstructorError(None, None, problem, node.start_mark)
