"""All commands of the shell in one program."""

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import Annotated

import typer

from cli.session import get_runner

FAMILIES: Mapping[str, Sequence[str]] = {
    "cli.commands.status": ("status",),
    "cli.commands.vm": ("vm",),
    "cli.commands.migrate": ("migrate",),
    "cli.commands.estimate": ("estimate",),
    "cli.commands.why": ("why",),
    "cli.commands.node": ("node",),
    "cli.commands.drain": ("drain", "resume"),
    "cli.commands.quorum": ("quorum",),
    "cli.commands.cluster": ("cluster",),
    "cli.commands.groups": ("group",),
    "cli.commands.resources": ("resource",),
    "cli.commands.networks": ("network",),
    "cli.commands.disk": ("disk",),
    "cli.commands.csv": ("csv",),
    "cli.commands.events": ("events",),
    "cli.commands.validate": ("validate",),
    "cli.commands.powershell": ("shell",),
    "cli.commands.sconfig": ("sconfig",),
}
"""The modules that have commands, and the words behind `hvlab` that they are for."""


def choose(
    ctx: typer.Context,
    cluster: Annotated[
        str | None,
        typer.Option(metavar="CLUSTER", help="Which cluster of the lab; left out: the first."),
    ] = None,
) -> None:
    """What is said before the command counts for it."""
    if cluster is not None:
        get_runner(ctx).choose(cluster)


def build(word: str = "", families: Mapping[str, Sequence[str]] = FAMILIES) -> typer.Typer:
    """A program with the commands of these families; if one of them is for `word`, without the
    others: to load them all takes longer than most calls.
    """
    app = typer.Typer(
        name="hvlab",
        help="A failover cluster with live migration to run, break and measure.",
        no_args_is_help=True,
        add_completion=False,
        pretty_exceptions_enable=False,
        epilog="Exit codes: 0 done, 1 failed or refused, 2 the words of the call are off, "
        "3 no lab or no API, 4 inconclusive.",
    )
    app.callback()(choose)
    for module in [name for name, words in families.items() if word in words] or families:
        import_module(module).add_to(app)
    return app
