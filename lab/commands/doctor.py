"""`hvlab doctor`: list what this machine offers, and what each missing feature costs."""

import mmap
import platform
from dataclasses import asdict

import typer

from cli.session import Json, examples
from lab.commands.labs import print_json


def doctor(as_json: Json = False) -> None:
    """List the optional features of this machine, and what each missing one costs.

    The default lab needs none of them, so the exit code is 0 even if some are missing.
    """
    from lab.doctor import check_machine

    checks = check_machine()
    if as_json:
        print_json(
            {
                "kernel": platform.release(),
                "machine": platform.machine(),
                "page_bytes": mmap.PAGESIZE,
                "python": platform.python_version(),
                "checks": [{**asdict(one), "available": one.problem is None} for one in checks],
            }
        )
        return
    typer.echo(
        f"Linux {platform.release()} on {platform.machine()}, {mmap.PAGESIZE // 1024} KiB pages, "
        f"Python {platform.python_version()}"
    )
    for check in checks:
        if check.problem is None:
            typer.echo(f"ok       {check.name}")
        else:
            typer.echo(f"missing  {check.name}: {check.problem}")
            typer.echo(f"         Effect: {check.cost}.\n         Remedy: {check.remedy}.")


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab doctor", "hvlab doctor --json"))(doctor)
