"""The methods that values have: one table, and nothing else of what the values are made of."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from cli.powershell.operators import converted
from cli.powershell.values import Failure, Names, Record, folded, items, text

CHARS_MAX = 1_000_000
"""So long a text may become."""


@dataclass(frozen=True, slots=True)
class Method:
    """`kinds` says of each argument whether it is `text`, `int` or `any`; `least` must be given."""

    does: Callable[..., Any]
    kinds: tuple[str, ...] = ()
    least: int | None = None
    many: bool = False
    """The last argument may be repeated, or be a list."""


def _split(value: str, *signs: str) -> list[str]:
    """At each one of these signs; without any at blanks."""
    apart = "".join(signs)
    return re.split(f"[{re.escape(apart)}]" if apart else r"\s", value)


def _trimmed(how: Callable[[str, str | None], str]) -> Method:
    return Method(lambda value, *signs: how(value, "".join(signs) or None), ("text",), 0, many=True)


def _substring(value: str, start: int, length: int | None = None) -> str:
    end = len(value) if length is None else start + length
    if not 0 <= start <= end <= len(value):
        raise Failure(f"a text of {len(value)} signs has no part from {start} to {end}")
    return value[start:end]


def _padded(how: str) -> Method:
    def pad(value: str, width: int, sign: str = " ") -> str:
        if width > CHARS_MAX:
            raise Failure(f"a text of {width} signs is too long")
        made: str = getattr(value, how)(width, sign[:1] or " ")
        return made

    return Method(pad, ("int", "text"), 1)


def _replaced(value: str, old: str, new: str) -> str:
    if not old:
        raise Failure("an empty text cannot be replaced")
    if len(value) + value.count(old) * len(new) > CHARS_MAX:
        raise Failure("this text would become too long")
    return value.replace(old, new)


def _added(value: Names, name: Any, worth: Any) -> None:
    if name in value:
        raise Failure(f"{text(name)} is there already")
    value[name] = worth


def _removed(value: Names, name: Any) -> None:
    if name in value:
        del value[name]


OF_ALL: Mapping[str, Method] = {
    "ToString": Method(text),
    "Equals": Method(lambda value, other: value == other, ("any",)),
}
OF_TEXT: Mapping[str, Method] = {
    "Contains": Method(lambda value, part: part in value, ("text",)),
    "EndsWith": Method(str.endswith, ("text",)),
    "IndexOf": Method(str.find, ("text", "int"), 1),
    "LastIndexOf": Method(str.rfind, ("text",)),
    "PadLeft": _padded("rjust"),
    "PadRight": _padded("ljust"),
    "Replace": Method(_replaced, ("text", "text")),
    "Split": Method(_split, ("text",), 0, many=True),
    "StartsWith": Method(str.startswith, ("text",)),
    "Substring": Method(_substring, ("int", "int"), 1),
    "ToLower": Method(str.lower),
    "ToUpper": Method(str.upper),
    "Trim": _trimmed(str.strip),
    "TrimEnd": _trimmed(str.rstrip),
    "TrimStart": _trimmed(str.lstrip),
}
OF_LIST: Mapping[str, Method] = {
    "Contains": Method(lambda value, one: one in value, ("any",)),
    "IndexOf": Method(lambda value, one: value.index(one) if one in value else -1, ("any",)),
}
OF_TABLE: Mapping[str, Method] = {
    "Add": Method(_added, ("any", "any")),
    "Clear": Method(Names.clear),
    "Contains": Method(lambda value, name: name in value, ("any",)),
    "ContainsKey": Method(lambda value, name: name in value, ("any",)),
    "ContainsValue": Method(lambda value, one: one in value.values(), ("any",)),
    "Remove": Method(_removed, ("any",)),
}
TABLE = {"text": OF_TEXT, "list": OF_LIST, "table": OF_TABLE, "any value": OF_ALL}
"""All that there are; docs/reference/powershell.md has the same."""


def methods_of(owner: Any) -> Mapping[str, Method]:
    match owner:
        case str():
            return {**OF_ALL, **OF_TEXT}
        case list():
            return {**OF_ALL, **OF_LIST}
        case Names():
            return {**OF_ALL, **OF_TABLE}
        case _:
            return OF_ALL


def called(owner: Any, name: str, arguments: Sequence[Any]) -> Any:
    """What the method gives; of a list without such a method what it gives of each item."""
    if owner is None:
        raise Failure(f"there is nothing whose {name}() could be called")
    known = methods_of(owner)
    method = next((one for word, one in known.items() if folded(word) == folded(name)), None)
    if method is None and isinstance(owner, list):
        return [called(one, name, arguments) for one in owner]
    if method is None:
        what = "this object" if isinstance(owner, Record) else "this value"
        raise Failure(f"{what} has no method {name}(): there are {', '.join(sorted(known))}")
    return method.does(owner, *_fitting(name, method, arguments))


def _fitting(name: str, method: Method, arguments: Sequence[Any]) -> list[Any]:
    kinds, given = list(method.kinds), list(arguments)
    if method.many:
        given = [one for part in given for one in items(part)]
        kinds = [kinds[-1]] * len(given)
    least = len(kinds) if method.least is None else method.least
    if not least <= len(given) <= len(kinds):
        wanted = str(least) if least == len(kinds) else f"{least} to {len(kinds)}"
        raise Failure(f"{name}() takes {wanted} arguments, not {len(given)}")
    return [
        text(one) if kind == "text" else converted("int", one) if kind == "int" else one
        for kind, one in zip(kinds, given, strict=False)
    ]
