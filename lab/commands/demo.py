"""`hvlab demo`: the whole story in two minutes."""

from typing import Annotated

import typer

from cli.session import Json, examples


def demo(
    keep: Annotated[bool, typer.Option("--keep", help="Leave the lab running at the end.")] = False,
    as_json: Json = False,
) -> None:
    """Watch a running VM move, be refused, survive its target, and start again elsewhere."""
    from lab.demo.play import play

    raise typer.Exit(play(keep=keep, as_json=as_json))


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab demo", "hvlab demo --json"))(demo)
