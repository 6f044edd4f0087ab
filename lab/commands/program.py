"""Builds the full `hvlab` program from the modules of the command that is asked for."""

import functools
import json
from pathlib import Path

import typer

from cli.app import COMMAND_MODULES as CLI_MODULES
from cli.app import build

COMMAND_MODULES = {
    **CLI_MODULES,
    "lab.commands.labs": ("up", "down", "list", "logs", "schema"),
    "lab.commands.console": ("console",),
    "lab.commands.batch": ("batch",),
    "lab.commands.faults": ("fault",),
    "lab.commands.inject": ("fault",),
    "lab.commands.arm": ("fault",),
    "lab.commands.calls": ("calls",),
    "lab.commands.power": ("power",),
    "lab.commands.clients": ("client", "vm"),
    "lab.commands.verify.scenarios": ("play",),
    "lab.commands.verify.incidents": ("incident",),
    "lab.commands.verify.chaos": ("chaos",),
    "lab.commands.verify.records": ("record", "check"),
    "lab.commands.stores": ("cluster",),
    "lab.commands.networks": ("network",),
    "lab.commands.isos": ("iso",),
    "lab.commands.credentials": ("token", "secret"),
    "lab.commands.topologies": ("topology",),
    "lab.commands.hosts": ("hosts",),
    "lab.commands.demo.command": ("demo",),
    "lab.commands.bench": ("bench",),
    "lab.commands.experiment": ("experiment",),
    "lab.commands.compare": ("compare",),
    "lab.commands.traces": ("trace",),
    "lab.commands.completion.command": ("completion", "complete-line"),
    "lab.commands.cache": ("cache",),
    "lab.commands.images": ("image",),
    "lab.doctor": ("doctor",),
    "windows.commands.shell": ("shell",),
    "windows.commands.rehearse": ("rehearse",),
    "windows.commands.inventory": ("inventory",),
    "windows.commands.whatif": ("whatif",),
    "windows.commands.importing": ("topology",),
}

SUMMARIES = Path(__file__).with_name("summaries.json")
"""The first paragraph of each top-level command's help. `make docs` generates it."""


@functools.cache
def program(command: str = "") -> typer.Typer:
    """Build the program with only the modules of `command`, or with all if it is unknown."""
    return build(command, COMMAND_MODULES)


def program_to_run(first_argument: str) -> typer.Typer:
    """As `program`. The top-level help only lists the commands, so it imports none of them."""
    if first_argument not in ("--help", "-h"):
        return program(first_argument)
    app = build(modules={})
    for name, summary in json.loads(SUMMARIES.read_text(encoding="utf-8")).items():
        app.command(name, help=summary)(lambda: None)
    return app
