"""Describes every command and option, for docs/reference/commands.md.

Typer's own generator is not used because it repeats the common options for every command.
"""

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any

import typer
from typer.core import TyperGroup, TyperOption

from lab.commands.program import program
from tests.rigs.manual.markdown import fence, prose, table

# Typer keeps the base classes of commands and parameters in a private package.
Command = Any
Parameter = Any

COMMON_MIN_COMMANDS = 20
"""An option that this many commands share is described once, at the top of the page."""

PROGRAMS = ("agent", "coordinator", "san")
"""The programs that a lab starts, and that a user can also run by hand."""


def walk(path: str, command: Command) -> Iterator[tuple[str, Command]]:
    """Yield each command below `command`, with its full name."""
    if isinstance(command, TyperGroup):
        for name, child in sorted(command.commands.items()):
            yield f"{path} {name}", child
            yield from walk(f"{path} {name}", child)


def placeholder(parameter: Parameter) -> str:
    """Return the text that stands for the parameter's value."""
    if choices := getattr(parameter.type, "choices", None):
        return str(parameter.metavar or "|".join(map(str, choices)))
    default = "VALUE" if isinstance(parameter, TyperOption) else parameter.name.upper()
    return str(parameter.metavar or default)


def row(parameter: Parameter) -> tuple[str, str]:
    """Return the spellings and the description of an argument or option."""
    notes = [prose(parameter.help or "")]
    if not isinstance(parameter, TyperOption):
        names = [placeholder(parameter)]
    else:
        pairs = zip_longest(parameter.opts, parameter.secondary_opts)
        names = [f"{on} / {off}" if off else str(on) for on, off in pairs]
        if not parameter.is_flag:
            names[0] += f" {placeholder(parameter)}"
        if parameter.required:
            notes.append("Required.")
    default = parameter.default
    if parameter.show_default and default is not False and default not in (None, "", (), []):
        notes.append(f"Default: `{getattr(default, 'value', default)}`.")
    return ", ".join(f"`{name}`" for name in names), " ".join(notes)


def usage(name: str, command: Command) -> str:
    words = [name]
    if any(isinstance(parameter, TyperOption) for parameter in command.params):
        words.append("[OPTIONS]")
    for parameter in command.params:
        if not isinstance(parameter, TyperOption):
            word = placeholder(parameter).strip("[].") + ("..." if parameter.nargs < 0 else "")
            words.append(word if parameter.required else f"[{word}]")
    if isinstance(command, TyperGroup):
        words.append("COMMAND")
    return " ".join(words)


def section(name: str, command: Command, common: Sequence[tuple[str, str]]) -> Iterator[str]:
    """Yield the Markdown blocks that describe one command."""
    yield f"{'#' * len(name.split())} {name}"
    yield f"`{usage(name, command)}`"
    yield prose(command.help or "")
    rows = [row(parameter) for parameter in command.params if not parameter.hidden]
    if own := [line for line in rows if line not in common]:
        yield table(("argument or option", "description"), own)
    if shared := [names.strip("`").split()[0] for names, text in common if (names, text) in rows]:
        yield f"Common options: {', '.join(f'`{option}`' for option in shared)}."
    lines = (line.strip() for line in (command.epilog or "").splitlines())
    if examples := [line for line in lines if "hvlab" in line]:
        yield fence("sh", "\n".join(examples))


def program_section(module: str) -> Iterator[str]:
    argv = [sys.executable, "-m", module, "--help"]
    environ = os.environ | {"COLUMNS": "90", "NO_COLOR": "1"}
    yield f"### python -m {module}"
    yield fence("text", subprocess.check_output(argv, env=environ, text=True))


def command_blocks() -> Iterator[str]:
    root = typer.main.get_command(program())
    commands = [entry for entry in walk("hvlab", root) if not entry[1].hidden]
    uses = Counter(
        row(parameter)
        for _, command in commands
        for parameter in command.params
        if isinstance(parameter, TyperOption)
    )
    common = sorted(option for option, count in uses.items() if count >= COMMON_MIN_COMMANDS)
    overview = [
        (f"[{name.split()[1]}](#{name.replace(' ', '-')})", prose(command.help.split("\n\n")[0]))
        for name, command in commands
        if len(name.split()) == 2
    ]
    yield "## Overview"
    yield table(("command", "purpose"), overview)
    yield "## Global and common options"
    yield "Global options precede the command:"
    yield table(("option", "description"), [row(parameter) for parameter in root.params])
    yield "Common options follow it. Each command below lists those that it accepts:"
    yield table(("option", "description"), common)
    for name, command in commands:
        yield from section(name, command, common)


def blocks() -> Iterator[str]:
    yield from command_blocks()
    yield "## The programs of a cluster"
    yield "A lab starts these for you."
    for module in PROGRAMS:
        yield from program_section(module)
