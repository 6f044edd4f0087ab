"""`hvlab completion`, and the hidden command that its scripts call."""

import os
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from cli.errors import UsageError
from cli.session import examples
from lab.commands.completion import names, resolver, shells
from lab.commands.completion.shells import Shell
from lab.commands.program import program


def completion(
    shell: Annotated[
        Shell | None,
        typer.Argument(metavar="[bash|zsh|fish]", help="The shell. Default: the one in $SHELL."),
    ] = None,
) -> None:
    """Print a script that makes Tab complete commands, options and names.

    Load it from ~/.bashrc, from ~/.zshrc after compinit, or from fish's config.fish, with the line
    for your shell from the examples.
    """
    name = shell or Path(os.environ.get("SHELL", "")).name
    if name not in shells.SCRIPTS:
        raise UsageError(f"$SHELL is {name or 'not set'}: name one of bash, zsh and fish")
    typer.echo(shells.SCRIPTS[Shell(name)], nl=False)


def complete_line(
    ctx: typer.Context,
    shell: Annotated[Shell, typer.Argument(help="The shell that asks.")],
    text: Annotated[str, typer.Argument(help="The command line up to the cursor.")],
) -> None:
    """Print the completions of a command line. The script of hvlab completion calls this."""
    line = resolver.split(text)
    completions = resolver.complete(program, line, partial(names.look_up, ctx.find_root().obj))
    for reply in shells.reply(shell, line, completions):
        typer.echo(reply)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            'eval "$(hvlab completion bash)"',
            'eval "$(hvlab completion zsh)"',
            "hvlab completion fish | source",
        )
    )(completion)
    app.command(hidden=True)(complete_line)
