"""`hvlab demo`: a short, self-checking tour."""

from typing import Annotated

import typer

from cli.session import Json, examples


def demo(
    keep: Annotated[bool, typer.Option("--keep", help="Leave the lab running afterwards.")] = False,
    console: Annotated[
        bool,
        typer.Option("--console", help="Watch the tour in the web console. It ends with the lab."),
    ] = False,
    linux: Annotated[
        bool,
        typer.Option(
            "--linux", help="Instead, migrate a Linux VM under an open ssh session. Needs QEMU."
        ),
    ] = False,
    verbose: Annotated[
        bool, typer.Option("--verbose", help="Also show each migration's progress and record.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Run a short tour of live migration and failover on a temporary four-node lab.

    Migrates VMs, kills the target of a migration, and kills a node so that its VMs fail over. Then
    moves a shared volume, cuts and saturates networks, and partitions the cluster. Each step checks
    its own result. Heartbeats are faster than the default, except with --keep, --console or
    --linux.
    """
    from lab.commands.demo.runner import run_demo

    raise typer.Exit(
        run_demo(keep=keep, console=console, as_json=as_json, linux=linux, verbose=verbose)
    )


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab demo", "hvlab demo --console", "hvlab demo --linux", "hvlab demo --json"
        )
    )(demo)
