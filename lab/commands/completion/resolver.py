"""Find the completions of a command line from the definitions of the commands."""

import re
import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import typer.main
from typer.core import TyperGroup, TyperOption

from cli.io.runner import Program

# Typer keeps the base classes of commands and parameters in a private package.
Command = Any
Parameter = Any

LookUp = Callable[[str, Mapping[str, str]], Iterable[str]]
"""Returns the names of one kind of object, such as NODE, given the options typed so far."""

FILE_KINDS = {"FILE", "DIR", "FOLDER", "PATH", "TOPOLOGY"}
KINDS_BY_NAME = {"node": "NODE", "peer": "NODE", "network": "NETWORK", "volume": "VOLUME"}
"""What a parameter without a placeholder stands for."""

NEW_NAME_COMMANDS = {"create", "import"}
NAME_KINDS = {"vm": "VM", "migrate": "VM", "estimate": "VM", "why": "VM"}
"""What the placeholder NAME stands for under each top-level command."""


@dataclass(frozen=True, slots=True)
class Line:
    """A command line up to the cursor, without the program's name and without quotes."""

    words: tuple[str, ...]
    current: str
    open_quote: str


@dataclass(frozen=True, slots=True)
class Completions:
    values: Mapping[str, str] = field(default_factory=dict)
    """Each candidate and its description."""

    files: bool = False
    option_prefix: str = ""
    """`--to=` if the word at the cursor is `--to=node`."""


def split(text: str) -> Line:
    """Split a line whose last word may be empty or have an open quote."""
    for quote in ("", '"', "'"):
        try:
            # The added letter keeps an empty last word, and completes a trailing backslash.
            *words, current = shlex.split(f"{text}x{quote}")
        except ValueError:
            continue
        return Line(tuple(words[1:]), current[:-1], quote)
    raise AssertionError(f"no quote closes {text!r}")


def complete(program: Program, line: Line, look_up: LookUp) -> Completions:
    """Return what may stand at the cursor."""
    command: Command = typer.main.get_group(program(line.words[0] if line.words else ""))
    path: list[str] = []
    given: dict[str, str] = {}
    pending, position, options_ended = "", 0, False
    for word in line.words:
        if pending:
            given[pending], pending = word, ""
        elif word == "--" and not options_ended:
            options_ended = True
        elif word.startswith("-") and not options_ended:
            name, equals, value = word.partition("=")
            if equals:
                given[name] = value
            elif (option := _options(command).get(name)) is not None and not option.is_flag:
                pending = name
        elif not isinstance(command, TyperGroup):
            position += 1
        elif word in command.commands:
            command = command.commands[word]
            path.append(word)
        else:
            return Completions()

    def values_of(parameter: Parameter, typed: str, prefix: str = "") -> Completions:
        kinds = _kinds(parameter, path)
        names = (name for kind in kinds for name in _names(kind, given, look_up))
        values = dict.fromkeys(map(str, getattr(parameter.type, "choices", None) or names), "")
        files = parameter.type.name == "path" or not FILE_KINDS.isdisjoint(kinds)
        return Completions(_matching(values, typed), files, prefix)

    options = _options(command)
    if pending:
        return values_of(options[pending], line.current)
    if line.current.startswith("-") and not options_ended:
        name, equals, value = line.current.partition("=")
        if equals:
            return values_of(options[name], value, f"{name}=") if name in options else Completions()
        visible = {
            name: _summary(parameter.help)
            for name, parameter in options.items()
            if not parameter.hidden
        }
        return Completions(_matching({**visible, "--help": "Show the help"}, line.current))
    if isinstance(command, TyperGroup):
        children = command.commands.items()
        visible = {name: _summary(child.help) for name, child in children if not child.hidden}
        return Completions(_matching(visible, line.current))
    for number, argument in enumerate(p for p in command.params if not isinstance(p, TyperOption)):
        if number == position or argument.nargs < 0:
            return values_of(argument, line.current)
    return Completions()


def _options(command: Command) -> dict[str, TyperOption]:
    """Return the command's options under each of their spellings."""
    options = (parameter for parameter in command.params if isinstance(parameter, TyperOption))
    return {name: option for option in options for name in (*option.opts, *option.secondary_opts)}


def _kinds(parameter: Parameter, path: Sequence[str]) -> list[str]:
    """Return the alternatives of a placeholder such as `[NODE|coordinator]`."""
    placeholder = (parameter.metavar or KINDS_BY_NAME.get(parameter.name, "")).strip("[].")
    if placeholder == "NAME" and path[-1] not in NEW_NAME_COMMANDS:
        is_argument = not isinstance(parameter, TyperOption)
        return [NAME_KINDS.get(path[0], "")] if is_argument else []
    return placeholder.split("|")


def _names(kind: str, given: Mapping[str, str], look_up: LookUp) -> Iterable[str]:
    """Return the names of `kind`. A word in lower case stands for itself."""
    return [kind] if re.fullmatch("[a-z0-9]+", kind) else look_up(kind, given)


def _matching(values: Mapping[str, str], typed: str) -> dict[str, str]:
    """Return the values that start with `typed`. Case matters only if some match exactly."""
    exact = {value: about for value, about in values.items() if value.startswith(typed)}
    return exact or {
        value: about for value, about in values.items() if value.lower().startswith(typed.lower())
    }


def _summary(help_text: str | None) -> str:
    """Return the first sentence, without its full stop."""
    return " ".join((help_text or "").split()).split(". ")[0].rstrip(".")
