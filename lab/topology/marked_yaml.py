"""Loads YAML and records the line number of each key and list item, for error messages."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

import yaml

from lab.common.errors import TopologyError
from protocol.suggestions import closest_match

KeyPath = tuple[str | int, ...]
"""A path into a document, such as ("nodes", "node1", "memory")."""

FILE_CHARS_MAX = 1_000_000
FILE_BYTES_MAX = 4 * 2**20
"""Enough for `FILE_CHARS_MAX` characters in any encoding."""

ENTRIES_MAX = 100_000
EXPANSION_MAX, EXPANDED_CHARS_MIN = 100, 4_000_000
"""The values and their paths may have so many times the file's length, or else this many
characters. Each use of an alias counts, because each is validated and may be quoted in an error.
"""

NUMBER_CHARS_MAX = 300
"""YAML reads `1:2:3` as a number in base 60, in quadratic time."""

DEPTH_MAX = 32
TOO_DEEP = f"nested too deeply: the limit is {DEPTH_MAX} levels"

_NUMBER_TAGS = ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float")
_KEY_TAGS = ("tag:yaml.org,2002:str", "tag:yaml.org,2002:merge")


@dataclass(frozen=True, slots=True)
class MarkedYaml:
    """A document as plain data. `lines` has the 1-based line of every key and list item."""

    source: str
    data: Any
    lines: dict[KeyPath, int]

    def line(self, place: KeyPath) -> int:
        """Return the line of `place`, or of its nearest ancestor that exists."""
        while place not in self.lines and place:
            place = place[:-1]
        return self.lines.get(place, 1)

    def error(self, place: KeyPath, message: str) -> TopologyError:
        return TopologyError(f"{self.source}, line {self.line(place)}: {message}")


class _Loader(yaml.SafeLoader):
    """Stops at the first bracket beyond the limit: scanning time is quadratic in the depth."""

    def fetch_flow_collection_start(self, token_class: type[yaml.Token]) -> None:
        if self.flow_level > DEPTH_MAX:
            raise yaml.MarkedYAMLError(problem=TOO_DEEP, problem_mark=self.get_mark())
        super().fetch_flow_collection_start(token_class)


def read_yaml(
    text: str, source: str, is_text: Callable[[KeyPath], bool] = lambda _: False
) -> MarkedYaml:
    """Parse one document of plain data. Raises TopologyError for bad syntax or a duplicate key.

    Where `is_text` holds, a value such as `1.10` or `no` stays as typed.
    """
    if len(text) > FILE_CHARS_MAX:
        raise TopologyError(
            f"{source}, line 1: the file is too large: the limit is {FILE_CHARS_MAX} characters"
        )
    try:
        loader = _Loader(text)
        root = loader.get_single_node()
        lines: dict[KeyPath, int] = {}
        if root is not None:
            _record_lines(root, (), source, lines, frozenset(), is_text)
            _check_expansion(root, source, max(EXPANDED_CHARS_MIN, EXPANSION_MAX * len(text)))
        data = None if root is None else loader.construct_document(root)
    except yaml.MarkedYAMLError as exc:
        mark = exc.problem_mark or exc.context_mark
        line = mark.line + 1 if mark else 1
        raise TopologyError(
            f"{source}, line {line}: invalid YAML: {exc.problem or exc.context}{_space_hint(text)}"
        ) from exc
    except RecursionError as exc:
        raise TopologyError(f"{source}, line 1: invalid YAML: {TOO_DEEP}") from exc
    except (yaml.YAMLError, ValueError) as exc:
        reason = str(exc).partition("\n")[0]
        raise TopologyError(f"{source}, line 1: invalid YAML: {reason}") from exc
    return MarkedYaml(source, data, lines)


def _space_hint(text: str) -> str:
    """Point out a no-break space, which text copied from a web page often has."""
    for number, line in enumerate(text.split("\n"), 1):
        if "\N{NO-BREAK SPACE}" in line.partition("#")[0]:
            return f"; line {number} has a no-break space: replace it with a plain space"
    return ""


def _record_lines(
    node: yaml.Node,
    place: KeyPath,
    source: str,
    lines: dict[KeyPath, int],
    ancestors: frozenset[int],
    is_text: Callable[[KeyPath], bool],
) -> None:
    """Record the line of everything in `node`. `ancestors` holds the IDs of the enclosing nodes."""
    line = node.start_mark.line + 1
    if id(node) in ancestors:
        raise TopologyError(f"{source}, line {line}: an alias must not contain itself")
    if len(place) > DEPTH_MAX:
        raise TopologyError(f"{source}, line {line}: invalid YAML: {TOO_DEEP}")
    if len(lines) > ENTRIES_MAX:  # nested aliases can expand exponentially
        raise TopologyError(
            f"{source}, line {line}: the file expands to too many entries: use fewer aliases"
        )
    ancestors |= {id(node)}
    if isinstance(node, yaml.MappingNode):
        first_lines: dict[str, int] = {}
        for key, value in node.value:
            key_line = key.start_mark.line + 1
            name = str(key.value) if isinstance(key, yaml.ScalarNode) else "this key"
            if key.tag not in _KEY_TAGS:
                raise TopologyError(
                    f"{source}, line {key_line}: YAML does not read {name} as a string: quote it"
                )
            if name in first_lines:
                raise TopologyError(
                    f"{source}, line {key_line}: duplicate key {name!r} in "
                    f"{_container_name(place)}, first used on line {first_lines[name]}: remove one"
                )
            first_lines[name] = key_line
            lines[(*place, name)] = key_line
            _record_lines(value, (*place, name), source, lines, ancestors, is_text)
    elif isinstance(node, yaml.SequenceNode):
        for index, item in enumerate(node.value):
            lines[(*place, index)] = item.start_mark.line + 1
            _record_lines(item, (*place, index), source, lines, ancestors, is_text)
    elif node.tag != "tag:yaml.org,2002:null" and is_text(place):
        node.tag = "tag:yaml.org,2002:str"
    elif node.tag in _NUMBER_TAGS and len(node.value) > NUMBER_CHARS_MAX:
        raise TopologyError(
            f"{source}, line {line}: a number has at most {NUMBER_CHARS_MAX} characters: shorten "
            "it, or quote it if it is text"
        )


def _check_expansion(root: yaml.Node, source: str, chars_max: int) -> None:
    """Refuse a document whose values, each with the keys above it, exceed `chars_max`."""
    pending, total_chars = [(root, 0)], 0
    while pending:
        node, path_chars = pending.pop()
        total_chars += path_chars + len(node.value)
        if total_chars > chars_max:
            raise TopologyError(
                f"{source}, line {node.start_mark.line + 1}: the file expands to too much text: "
                "use fewer aliases, or shorter keys"
            )
        if isinstance(node, yaml.MappingNode):
            pending += [(value, path_chars + len(key.value)) for key, value in node.value]
        elif isinstance(node, yaml.SequenceNode):
            pending += [(item, path_chars) for item in node.value]


def _container_name(place: KeyPath) -> str:
    return dotted(place) if place else "the file"


def dotted(place: KeyPath) -> str:
    """Format a path such as `nodes.node1.networks[0]`."""
    text = ""
    for part in place:
        if isinstance(part, int):
            text += f"[{part}]"
        else:
            text += f".{part}" if text else part
    return text


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return a hint for an unknown `word`: the closest known value, or else all of them."""
    known = list(known)
    if near := closest_match(word, known):
        return f"did you mean {near!r}?"
    return f"expected one of {', '.join(known)}" if known else "none is defined"
