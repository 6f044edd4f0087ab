"""Finds what a command line that does not parse may have meant."""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from typer.core import TyperOption

from cli.mistakes import powershell
from cli.mistakes.arguments import other_arguments
from cli.mistakes.calls import Call, Command, find_call, letters, parse_error, placeholders
from cli.mistakes.commands import other_commands
from cli.mistakes.help_words import is_help_word

SHOWN_MAX = 4
WORDS_MAX = 50
"""Nobody types a longer line by hand."""

_TYPOGRAPHIC_QUOTES = str.maketrans("\u201c\u201d\u201e\u2018\u2019", '"""\'\'')


def corrections(root: Command, args: Sequence[str], labs: Collection[str]) -> list[str]:
    """Return the likely command lines, all of which parse. `labs` are the labs that exist."""
    if len(args) > WORDS_MAX or not all(word.isprintable() for word in args):
        return []
    call = find_call(root, _with_plain_quotes(args))
    if not call.path and call.words and letters(call.words[0]) in ("version", "v"):
        return ["hvlab --version"]
    for calls in _guesses(root, call, labs):
        calls = [each for each in calls if not each.is_group and not each.command.hidden]
        if helps := [each.with_words("--help") for each in calls if "--help" in each.own_words]:
            return _lines(helps)
        calls = [each for each in calls if each.args != list(args) and not _asks_for_help(each)]
        complete = [each for each in calls if parse_error(each) is None]
        if meant := complete or [done for each in calls if (done := _with_placeholders(each))]:
            return _lines(meant)
    return []


def _guesses(root: Command, call: Call, labs: Collection[str]) -> Iterator[list[Call]]:
    """Yield sets of guesses, from the likeliest to the least likely."""

    def find_all(lines: Iterable[Sequence[str]]) -> list[Call]:
        return [
            replace(find_call(root, args), global_options=call.global_options) for args in lines
        ]

    if call.path == ("shell",):
        yield find_all(powershell.for_shell(call.words))
    for others in other_commands(root, call, labs):
        others = [each for each in others if not each.is_group]
        # `start web01` is `vm start web01`, and not `cluster start --name web01`.
        yield [each for each in others if _fits(each)]
        yield [fixed for each in others for fixed in _with_other_arguments(root, each, labs)]
    if not call.is_group:
        yield list(other_arguments(call, labs))
    elif call.words:
        yield find_all(powershell.for_unknown_command(call.words))


def _with_other_arguments(root: Command, call: Call, labs: Collection[str]) -> Iterable[Call]:
    if call.path == ("shell",):
        return [find_call(root, args) for args in powershell.for_shell(call.words)]
    return other_arguments(call, labs)


def _fits(call: Call) -> bool:
    return call.path != ("shell",) and not _asks_for_help(call) and parse_error(call) is None


def _asks_for_help(call: Call) -> bool:
    """Parsing such a call would print the help."""
    return any(word == "--help-all" or is_help_word(word) for word in call.own_words)


def _with_placeholders(call: Call) -> Call | None:
    """Add a placeholder for each missing value. Return None if something else is wrong."""
    for _ in call.command.params:
        error = parse_error(call)
        if error is None:
            return call
        if type(error).__name__ != "MissingParameter":  # the class is private to Typer
            return None
        missing = vars(error)["param"]
        option = missing.opts[:1] if isinstance(missing, TyperOption) else []
        call = call.with_words(*call.own_words, *option, placeholders(missing)[0], *call.passed_on)
    return None


def _with_plain_quotes(args: Sequence[str]) -> Sequence[str]:
    """Split the line as the shell would have, had a word processor not replaced its quotes."""
    if not any(re.match("[\u201c\u201e\u2018]", word) for word in args):
        return args
    words = [word.translate(_TYPOGRAPHIC_QUOTES) for word in args]
    marked = [new if new != old else shlex.quote(old) for old, new in zip(args, words, strict=True)]
    try:
        return shlex.split(" ".join(marked))
    except ValueError:
        return args


def _lines(calls: Iterable[Call]) -> list[str]:
    return list(dict.fromkeys(call.line for call in calls))[:SHOWN_MAX]
