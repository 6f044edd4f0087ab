"""`hvlab vm ssh` and `hvlab vm console`: the ways into a Linux guest."""

from functools import partial
from typing import Annotated

import typer

from cli.commands.vm import Name, vm
from cli.io.runner import run
from cli.session import Lab, examples
from lab.commands.labs import enter_lab, find_api


def _cluster(ctx: typer.Context) -> str:
    return str(ctx.find_root().params.get("cluster") or "")


def ssh(
    ctx: typer.Context,
    name: Name,
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[-- COMMAND]",
            help="Run this instead of a shell. A single word is a command line for the guest's "
            "shell; several words are passed unchanged.",
        ),
    ] = None,
    user: Annotated[str, typer.Option(help="User to log in as.")] = "root",
    tty: Annotated[
        bool, typer.Option("--tty", "-t", help="Give COMMAND a terminal, as top or vi need.")
    ] = False,
    timeout: Annotated[
        float, typer.Option(min=0.1, metavar="SECONDS", help="How long to wait for the boot.")
    ] = 120.0,
    lab: Lab = None,
) -> None:
    """Log in to a Linux VM by ssh, with the lab's key. Waits until the guest has booted.

    The session survives live migrations. The exit code is that of COMMAND, or 255 if the
    connection is lost.
    """
    from lab.clients.ssh import wait_for_ssh
    from lab.commands.clients import exec_in_namespace

    note = partial(typer.echo, err=True)
    target = run(wait_for_ssh(enter_lab(lab), find_api(lab), name, timeout, note, _cluster(ctx)))
    exec_in_namespace(target.namespace, target.argv(*command or (), user=user, tty=tty))


def console(ctx: typer.Context, name: Name, lab: Lab = None) -> None:
    """Connect to a Linux VM's serial console, and follow the VM from node to node.

    Recent output is shown first. Ctrl-] disconnects. With piped input, the command ends when the
    input has ended and the guest is silent.
    """
    from lab.clients.terminal import attach_terminal

    run(attach_terminal(enter_lab(lab), find_api(lab), name, _cluster(ctx)))


def add_to(_app: typer.Typer) -> None:
    """Register these commands in the existing `hvlab vm` group."""
    vm.command(epilog=examples("hvlab vm ssh web01", "hvlab vm ssh web01 -- uname -a"))(ssh)
    vm.command(epilog=examples("hvlab vm console web01"))(console)
