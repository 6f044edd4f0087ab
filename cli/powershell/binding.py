"""The words behind a command, each given to one of its parameters."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from cli.powershell.errors import Place
from cli.powershell.operators import converted
from cli.powershell.tree import Block
from cli.powershell.values import Failure, Names, Record, items, text
from protocol.suggestions import closest_match


@dataclass(frozen=True, slots=True)
class Parameter:
    """`kind` is `text`, `number`, `switch`, `block` or `any`, with `s` behind it for a list of
    them. `position` counts from 1, 0 is for those that must be named. `names` says what in the
    cluster the value names.
    """

    name: str
    kind: str = "text"
    position: int = 0
    aliases: tuple[str, ...] = ()
    required: bool = False
    names: str = ""
    choices: tuple[str, ...] = ()


COMMON = (
    Parameter(
        "ErrorAction",
        aliases=("ea",),
        choices=("Continue", "SilentlyContinue", "Stop", "Ignore"),
    ),
)


INPUT = Parameter("InputObject", "anys")
"""Of every cmdlet: it takes by this name, too, what comes through a pipeline."""


@dataclass(frozen=True, slots=True)
class Given:
    """One argument with its value; `alone` when it is only the name of a parameter."""

    parameter: str | None
    value: Any
    alone: bool
    place: Place


def as_given(words: Iterable[str]) -> list[Given]:
    """The words that a script was called with."""
    return [
        Given(word[1:], None, True, Place())
        if re.fullmatch(r"-[^\W\d]\w*", word)
        else Given(None, word, False, Place())
        for word in words
    ]


def bind(parameters: Sequence[Parameter], given: Iterable[Given]) -> Names:
    """The values by the names of their parameters; Failure for a word that fits none."""
    bound = Names()
    positional: list[Given] = []
    words = list(given)
    while words:
        word = words.pop(0)
        if word.parameter is None:
            positional.append(word)
            continue
        parameter = chosen(parameters, word.parameter)
        if parameter.name in bound:
            raise Failure(f"-{parameter.name} is given twice", place=word.place)
        value = word.value
        if word.alone and parameter.kind == "switch":
            value = True
        elif word.alone:
            if not words or words[0].parameter is not None:
                raise Failure(f"-{parameter.name} needs a value", place=word.place)
            value = words.pop(0).value
        bound[parameter.name] = fitting(parameter, value, word.place)
    places = sorted((one for one in parameters if one.position), key=lambda one: one.position)
    free = [one for one in places if one.name not in bound]
    for word, parameter in zip(positional, free, strict=False):
        bound[parameter.name] = fitting(parameter, word.value, word.place)
    if len(positional) > len(free):
        extra = positional[len(free)]
        raise Failure(f"no parameter takes {text(extra.value)!r}", place=extra.place)
    for parameter in parameters:
        if parameter.required and parameter.name not in bound:
            raise Failure(f"-{parameter.name} is missing")
    return bound


def chosen(parameters: Sequence[Parameter], word: str) -> Parameter:
    """The parameter of that name or alias, or the only one that begins so."""
    wanted = word.casefold()
    names = {name.casefold(): one for one in parameters for name in (one.name, *one.aliases)}
    if wanted in names:
        return names[wanted]
    begin = {one.name: one for name, one in names.items() if name.startswith(wanted)}
    if len(begin) == 1:
        return next(iter(begin.values()))
    if begin:
        raise Failure(f"-{word} is ambiguous: it may be {listed(begin)}")
    known = [one.name for one in parameters if one not in (INPUT, *COMMON)]
    near = closest_match(word, known)
    hint = f"did you mean -{near}?" if near else f"there are {listed(known)}" if known else ""
    raise Failure(f"there is no parameter -{word}: {hint or 'it takes none'}")


def listed(names: Iterable[str]) -> str:
    *first, last = (f"-{name}" for name in sorted(names))
    return f"{', '.join(first)} and {last}" if first else last


def fitting(parameter: Parameter, value: Any, place: Place) -> Any:
    """The value as the parameter wants it."""
    many = parameter.kind.endswith("s")
    if not many and isinstance(value, list) and parameter.kind in ("text", "number"):
        raise Failure(f"-{parameter.name} takes one value, not {len(value)}", place=place)
    try:
        if many:
            return [converted_to(parameter.kind[:-1], one) for one in items(value)]
        return converted_to(parameter.kind, chosen_of(parameter, value))
    except Failure as exc:
        raise Failure(f"-{parameter.name}: {exc}", place=place) from exc


def chosen_of(parameter: Parameter, value: Any) -> Any:
    if not parameter.choices:
        return value
    word = text(value).casefold()
    for choice in parameter.choices:
        if choice.casefold() == word:
            return choice
    raise Failure(f"{text(value)!r} is none of {', '.join(parameter.choices)}")


def converted_to(kind: str, value: Any) -> Any:
    match kind:
        case "text":
            if value is None or isinstance(value, Block):
                raise Failure("it needs a name, and this is none")
            return text(value) if not isinstance(value, Record) else named(value)
        case "number":
            return converted("int", value)
        case "switch":
            return converted("bool", value)
        case "block" if not isinstance(value, Block):
            raise Failure("it needs code in braces: { ... }")
        case _:
            return value


def named(value: Record) -> str:
    """An object stands for its name, as in `-Node (Get-ClusterNode node1)`, and a session for that
    of its node.
    """
    name = value.fields.get("Name") or value.fields.get("ComputerName")
    if name is None:
        raise Failure("this object has no name")
    return text(name)
