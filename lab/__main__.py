"""All that `hvlab` can do: the shell's commands, and those that need the lab's own machine."""

import functools

import typer

from cli.app import FAMILIES as SHELL_FAMILIES
from cli.app import build
from cli.errors import ShellError
from cli.io import runner
from lab.commands.labs import find_api
from lab.errors import LabError

FAMILIES = {
    **SHELL_FAMILIES,
    "lab.commands.labs": ("up", "down", "logs", "schema"),
    "lab.commands.batch": ("batch",),
    "lab.commands.faults": ("fault",),
    "lab.commands.inject": ("fault",),
    "lab.commands.clients": ("client",),
    "lab.commands.scenarios": ("play",),
    "lab.commands.chaos": ("chaos",),
    "lab.commands.records": ("record", "check"),
    "lab.commands.stores": ("cluster",),
    "lab.commands.networks": ("network",),
    "lab.commands.topologies": ("topology",),
    "lab.commands.simulations": ("sim",),
    "lab.commands.demo": ("demo",),
    "lab.commands.bench": ("bench",),
}


@functools.cache
def program(word: str = "") -> typer.Typer:
    """The commands of `hvlab`: all, or those of the families that `word` belongs to."""
    return build(word, FAMILIES)


def main() -> None:
    runner.main(program, runner.LiveRunner(find_api), (ShellError, LabError))


if __name__ == "__main__":
    main()
