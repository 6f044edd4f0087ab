"""Builds the Typer program, importing command modules on demand."""

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup

from cli.help import CommandWithHelp
from cli.session import get_runner
from protocol.version import VERSION

COMMAND_MODULES: Mapping[str, Sequence[str]] = {
    "cli.commands.status": ("status",),
    "cli.commands.vm": ("vm", "vhd"),
    "cli.commands.checkpoints": ("checkpoint",),
    "cli.commands.jobs": ("job",),
    "cli.commands.migrate": ("migrate",),
    "cli.commands.migrations": ("migrations",),
    "cli.commands.estimate": ("estimate",),
    "cli.commands.why": ("why",),
    "cli.commands.node": ("node",),
    "cli.commands.drain": ("drain", "resume"),
    "cli.commands.quorum": ("quorum",),
    "cli.commands.cluster": ("cluster",),
    "cli.commands.groups": ("group",),
    "cli.commands.placement_rules": ("affinity", "group-set"),
    "cli.commands.resources": ("resource",),
    "cli.commands.networks": ("network",),
    "cli.commands.switches": ("switch",),
    "cli.commands.disk": ("disk",),
    "cli.commands.csv": ("csv",),
    "cli.commands.events": ("events",),
    "cli.commands.validate": ("validate",),
    "cli.commands.sconfig": ("sconfig",),
}
"""Each command module and the top-level commands that it defines."""

SUBJECTS: Mapping[str, Sequence[str]] = {
    "Run a lab": ("demo", "up", "status", "console", "down"),
    "Test failures": ("fault", "play", "chaos"),
    "Run benchmarks": ("bench", "experiment", "compare"),
    "VMs and live migration": (
        "vm",
        "vhd",
        "checkpoint",
        "migrate",
        "migrations",
        "estimate",
        "why",
        "client",
    ),
    "Cluster and nodes": (
        *("cluster", "node", "drain", "resume", "quorum", "group", "resource"),
        *("affinity", "group-set", "events", "validate", "sconfig"),
    ),
    "Storage and networks": ("disk", "csv", "job", "iso", "network", "switch"),
    "Scripts and automation": ("rehearse", "shell", "calls", "inventory", "batch", "token"),
    "More testing tools": ("power", "incident", "whatif", "record", "check", "trace"),
    "Labs and this machine": (
        *("list", "logs", "topology", "hosts", "secret"),
        *("schema", "image", "cache", "doctor", "completion"),
    ),
}
"""The sections of `hvlab --help`, in order. `python -m cli` has only some of these commands."""


class CommandsBySubject(TyperGroup):
    """The top-level commands, which the help lists in the sections of SUBJECTS."""

    def list_commands(self, ctx: Any) -> list[str]:
        subjects = {name: subject for subject, names in SUBJECTS.items() for name in names}
        for name, command in self.commands.items():
            vars(command)["rich_help_panel"] = subjects.get(name)
        return [name for name in {**subjects, **self.commands} if name in self.commands]


def print_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"hvlab {VERSION}")
        raise typer.Exit


def global_options(
    ctx: typer.Context,
    cluster: Annotated[
        str | None,
        typer.Option(
            metavar="CLUSTER", help="Cluster to manage, if the lab has several. Default: the first."
        ),
    ] = None,
    version: Annotated[
        bool,
        typer.Option(
            "--version", "-V", callback=print_version, is_eager=True, help="Print hvlab's version."
        ),
    ] = False,
) -> None:
    """Apply the global options, which precede the command."""
    if cluster is not None:
        get_runner(ctx).select_cluster(cluster)


def build(command: str = "", modules: Mapping[str, Sequence[str]] = COMMAND_MODULES) -> typer.Typer:
    """Build the program from the modules in `modules`.

    If `command` is a known top-level command, import only its modules: importing all of them takes
    longer than most commands take to run.
    """
    app = typer.Typer(
        name="hvlab",
        help="A Hyper-V failover cluster with live migration to run, break and measure.\n\n"
        "Run a lab: docker compose up in a clone's compose/, or hvlab up sample.\n\n"
        "Test failures: with pytest's lab fixture, or by hand with hvlab fault.\n\n"
        "Run a benchmark: hvlab bench guide, or your own with hvlab experiment.",
        cls=CommandsBySubject,
        context_settings={"help_option_names": ["--help", "-h"]},
        no_args_is_help=True,
        add_completion=False,
        pretty_exceptions_enable=False,
        epilog="Exit codes: 0 success, 1 failed or refused, 2 usage error, 3 no lab or API "
        "found, 4 inconclusive (the operation may have happened).",
    )
    app.callback()(global_options)
    if command in ("--version", "-V"):
        return app
    for module in [name for name, commands in modules.items() if command in commands] or modules:
        import_module(module).add_to(app)
    _set_default_class(app)
    return app


def _set_default_class(app: typer.Typer) -> None:
    """Give each command the layout of `CommandWithHelp`. Typer has no setting for that."""
    for command in app.registered_commands:
        if command.cls is TyperCommand:
            command.cls = CommandWithHelp
    for group in app.registered_groups:
        if group.typer_instance is not None:
            _set_default_class(group.typer_instance)
