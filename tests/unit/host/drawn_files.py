"""Draws JSON, YAML and TOML files, and edits of them, from a seed. It reads them with the libraries' plain loaders."""

import copy
import itertools
import json
import random
import re
import tomllib

import yaml

NAMES = ["a", "b", "c", "maxPods", "memory.available", "io.containerd.grpc.v1.cri", "with space", "ü", "on", 'q"t']
SCALARS = [
    0,
    1,
    -7,
    2**40,
    1.5,
    1e-7,
    True,
    False,
    "",
    "text",
    "off",
    "n",
    "1",
    "0644",
    "10%",
    "500Mi",
    "a: b",
    "é\n\t\\",
]
SCALARS += ["2001-01-01", "1:30", "null", "*x", "{a}", "[a]", "it's", "\x85\u2028", "😀", "1e3", "\x7f"]


def value(draw, depth=0):
    kind = draw.random()
    if depth < 3 and kind < 0.4:
        return table(draw, depth + 1)
    if depth < 3 and kind < 0.5:
        return [value(draw, depth + 2) for _ in range(draw.randrange(3))]
    return draw.choice(SCALARS)


def table(draw, depth=0):
    return {name: value(draw, depth) for name in draw.sample(NAMES, draw.randrange(0 if depth else 1, 5))}


def file(draw, form):
    text = {"json": _json, "yaml": _yaml, "toml": _toml}[form](draw)
    text = text.rstrip("\n") if draw.random() < 0.2 else text
    text = text.replace("\n", "\r\n") if draw.random() < 0.3 else text
    return text.encode("utf-8-sig" if draw.random() < 0.2 else "utf-8")


def parsed(content, form):
    text = content.decode("utf-8-sig")
    # The copy through JSON separates what aliases share.
    return json.loads(
        json.dumps({"json": json.loads, "yaml": yaml.safe_load, "toml": tomllib.loads}[form](text), default=str)
    )


def exact(data):
    """A form in which true is not 1, but 1.0 is."""
    whole = json.loads(json.dumps(data), parse_float=lambda text: int(f) if (f := float(text)).is_integer() else f)
    return json.dumps(whole, sort_keys=True)


def comments(content):
    """The comments that have a line of their own."""
    return re.findall(rb"# own \d+", content)


def edit(draw, data):
    """Return an item's `set` and `remove`, and the data that they must lead to."""
    wanted, to_set, to_remove, taken = copy.deepcopy(data), {}, [], []
    for _ in range(draw.randrange(1, 5)):
        path, here = [], data
        while not path or (len(path) < 4 and draw.random() < (0.75 if isinstance(here, dict) else 0.15)):
            names = list(here) if isinstance(here, dict) and here and draw.random() < 0.75 else NAMES
            path.append(draw.choice(names))
            here = here.get(path[-1]) if isinstance(here, dict) else None
        if any(each[: len(path)] == path[: len(each)] for each in taken):
            continue
        taken.append(path)
        if draw.random() < 0.35:
            to_remove.append(path)
        else:
            _merge(to_set, _nested(path, value(draw, 2)))
    for path in to_remove:
        here = wanted
        for name in path[:-1]:
            here = here.get(name) if isinstance(here, dict) else None
        if isinstance(here, dict):
            here.pop(path[-1], None)
    _merge(wanted, copy.deepcopy(to_set))
    return {"set": to_set, "remove": to_remove}, wanted


def _nested(path, leaf):
    return {path[0]: _nested(path[1:], leaf)} if path else leaf


def _merge(target, source):
    for name, each in source.items():
        if isinstance(each, dict) and isinstance(target.get(name), dict):
            _merge(target[name], each)
        else:
            target[name] = each


def _json(draw):
    return json.dumps(table(draw), indent=draw.choice([None, 2, 4, "\t"]), ensure_ascii=draw.random() < 0.5) + "\n"


def _yaml(draw):
    numbers, anchors, step = itertools.count(), {}, " " * draw.choice([2, 4])

    def inline(data):
        style = '"' if re.search(r"\\n|\\x85", repr(data)) else None  # other styles would take several lines
        text = yaml.safe_dump([data], default_flow_style=True, default_style=style, width=10**6, sort_keys=False)
        return text.strip()[1:-1]

    def block(data, indent):
        maps = [name for name, is_map in anchors.items() if is_map]
        if maps and draw.random() < 0.3:
            yield f"{indent}<<: *{draw.choice(maps)}"
        for name, each in data.items():
            if draw.random() < 0.3:
                yield from ["", f"{indent}# own {next(numbers)}"]
            head, note = f"{indent}{inline(name)}:", "  # beside" * (draw.random() < 0.3)
            anchor, kind = f"x{next(numbers)}" * (draw.random() < 0.3), draw.random()
            mark = f" &{anchor}" if anchor else ""
            if anchors and kind < 0.15:
                yield f"{head} *{draw.choice(list(anchors))}{note}"
                continue
            if isinstance(each, dict) and each and kind < 0.85:
                yield from [head + mark + note, *block(each, indent + step)]
            elif isinstance(each, list) and each and kind < 0.7:
                dash = indent + draw.choice(["", step])
                yield from [head + mark + note, *(f"{dash}- {inline(item)}" for item in each)]
            elif isinstance(each, str) and kind < 0.3:
                yield from [
                    f"{head}{mark} {draw.choice(['|', '>-'])}{note}",
                    f"{indent}{step}one",
                    f"{indent}{step}two",
                ]
            elif isinstance(each, str) and kind < 0.4:
                yield head + mark + note
            else:
                yield f"{head}{mark} {inline(each)}{note}"
            if anchor:
                anchors[anchor] = isinstance(each, dict)

    return "\n".join(["---"] * (draw.random() < 0.3) + list(block(table(draw), ""))) + "\n"


def _toml(draw):
    numbers, step = itertools.count(), draw.choice(["", "  "])

    def key(*names):
        return ".".join(each if re.fullmatch("[a-zA-Z]+", each) else inline(each) for each in names)

    def inline(data):
        if isinstance(data, dict):
            return "{" + ", ".join(pairs(data, ())) + "}"
        if isinstance(data, list):
            return "[" + ", ".join(map(inline, data)) + "]"
        return json.dumps(data, ensure_ascii=False).replace("\x7f", "\\u007f")

    def pairs(data, prefix):
        for name, each in data.items():
            if isinstance(each, dict) and each and draw.random() < 0.6:
                yield from pairs(each, (*prefix, name))
            else:
                yield f"{key(*prefix, name)} = {inline(each)}"

    def sections(data, path):
        indent, below = step * len(path), {}
        for name, each in data.items():
            if isinstance(each, dict) and draw.random() < 0.6:
                below[name] = each
        body = list(pairs({name: each for name, each in data.items() if name not in below}, ()))
        body += draw.sample(
            ["when = 1979-05-27T07:32:00Z", 'long = """\n[no]\nx = 1"""', "many = [\n  1, # one\n]"], draw.randrange(2)
        )
        draw.shuffle(body)
        if body or not below or not path or draw.random() < 0.5:
            lines = [f"{indent[len(step) :]}[{key(*path)}]"] * bool(path) + [indent + each for each in body]
            yield "".join(
                f"{indent}# own {next(numbers)}\n" * (draw.random() < 0.3)
                + each
                + " # beside" * (draw.random() < 0.2)
                + "\n"
                for each in lines
            )
        for name, each in below.items():
            yield from sections(each, (*path, name))

    first, *rest = sections(table(draw), ())
    rest += ["[[hooks]]\na = 1\n[hooks.b]\nc = 2\n[[hooks]]\na = 3\n"] * (draw.random() < 0.2)
    if draw.random() < 0.4:
        draw.shuffle(rest)
    return "\n".join([first, *rest])


def case(seed, form):
    draw = random.Random(f"{form} {seed}")
    content = file(draw, form)
    return (content, *edit(draw, parsed(content, form)))
