"""A command line, read as far as it is right."""

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import typer
from typer.core import TyperGroup, TyperOption

from cli.errors import UsageError

# Typer keeps the base classes of commands and parameters in a private package.
Command = Any
Parameter = Any

DASHES = "-\u2010\u2011\u2012\u2013\u2014\u2015\u2212"
"""The hyphen, and what word processors and web pages make of one or two."""

_OPTION = re.compile(rf"([{DASHES}]{{1,2}}|/)([A-Za-z][A-Za-z0-9{DASHES[1:]}-]*)(?:[:=](.*))?")
_COMMON_OPTIONS_WITH_VALUE = ("--name", "--api")


@dataclass(frozen=True, slots=True)
class Call:
    """A command or a group of commands, and the words that follow its name."""

    path: tuple[str, ...]
    command: Command
    words: tuple[str, ...]
    global_options: tuple[str, ...] = ()

    @property
    def is_group(self) -> bool:
        return isinstance(self.command, TyperGroup)

    @property
    def own_words(self) -> tuple[str, ...]:
        """The words before `--`. The others are for a script or a program."""
        return self.words[: self.words.index("--")] if "--" in self.words else self.words

    @property
    def passed_on(self) -> tuple[str, ...]:
        return self.words[len(self.own_words) :]

    @property
    def args(self) -> list[str]:
        return [*self.global_options, *self.path, *self.words]

    @property
    def line(self) -> str:
        return shlex.join(["hvlab", *self.args])

    @property
    def options(self) -> dict[str, Parameter]:
        """The command's options under each of their spellings."""
        return {
            spelling: parameter
            for parameter in self.command.params
            if isinstance(parameter, TyperOption)
            for spelling in (*parameter.opts, *parameter.secondary_opts)
        }

    @property
    def arguments(self) -> list[Parameter]:
        return [each for each in self.command.params if not isinstance(each, TyperOption)]

    def with_words(self, *words: str) -> "Call":
        return replace(self, words=words)


@dataclass(frozen=True, slots=True)
class Item:
    """An option with its value, or an argument, which has only a value."""

    option: str = ""
    """The right spelling, or for an unknown option the typed one."""

    value: str | None = None
    typed: str = ""

    @property
    def words(self) -> list[str]:
        return [
            *([self.option] if self.option else []),
            *([] if self.value is None else [self.value]),
        ]


def find_call(root: Command, args: Sequence[str]) -> Call:
    """Follow the names of commands. Common options that come too early are moved behind them."""
    call = Call((), root, ())
    rest = list(args)
    early: list[str] = []
    while rest and call.is_group:
        option, equals, _ = rest[0].partition("=")
        count = 1 if equals or option == "--json" else 2
        if rest[0] in call.command.commands:
            call = replace(call, path=(*call.path, rest[0]), command=call.command.commands[rest[0]])
            count = 1
        elif option == "--cluster":
            call = replace(call, global_options=tuple(rest[:count]))
        elif option in ("--json", *_COMMON_OPTIONS_WITH_VALUE):
            early += rest[:count]
        else:
            break
        del rest[:count]
    call = call.with_words(*rest)
    return call.with_words(*call.own_words, *early, *call.passed_on)


def letters(word: str) -> str:
    """Return what `-NoWait`, `/nowait` and `--no-wait` have in common."""
    return re.sub("[^a-z0-9]", "", word.lower())


def placeholders(parameter: Parameter) -> list[str]:
    """Return the alternatives of a placeholder such as `[NODE|coordinator]`."""
    return str(parameter.metavar or parameter.name.upper()).strip("[].").split("|")


def read_items(call: Call) -> list[Item]:
    """Split a command's own words into options and arguments, with Windows' spellings corrected."""
    options = call.options
    by_letters = {letters(spelling): spelling for spelling in options}
    rest = list(call.own_words)
    items = []
    while rest:
        word = rest.pop(0)
        match = _OPTION.fullmatch(word)
        if match is None or (match[1] == "/" and letters(match[2]) not in by_letters):
            items.append(Item(value=word))
            continue
        typed = match[1] + match[2]
        option = typed if typed in options else by_letters.get(letters(typed), typed)
        value = match[3]
        if value is None and rest:
            is_known = option in options
            if not options[option].is_flag if is_known else not _OPTION.fullmatch(rest[0]):
                value = rest.pop(0)
        items.append(Item(option, value, typed))
    return items


def parse_error(call: Call) -> Exception | None:
    """Parse a command's words without running it. They must not ask for its help."""
    try:
        call.command.make_context(" ".join(("hvlab", *call.path)), list(call.words)).close()
    except (typer.TyperException, UsageError) as error:
        return error
    return None


def is_malformed(root: Command, args: Sequence[str]) -> bool:
    """Return whether the words are wrong in themselves, and not just for the command that ran."""
    call = find_call(root, args)
    if call.is_group:
        return bool(call.words)
    if {"--help", "--help-all"} & set(call.own_words):  # parsing would print the help
        return True
    return call.args != list(args) or parse_error(call) is not None
