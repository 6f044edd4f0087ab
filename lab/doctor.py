"""The entry point of `hvlab doctor`, which checks this machine for labs and the Windows tools."""

import mmap
import os
import platform
from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import EXIT_FAILED
from cli.session import Json, examples
from lab.commands.labs import print_json

if TYPE_CHECKING:
    from lab.deploy.doctor import Check


def main(
    kvm: Annotated[
        bool,
        typer.Option(
            "--kvm",
            help="Instead, migrate a Linux guest under KVM and verify it. Exits with 1 on failure.",
        ),
    ] = False,
    as_json: Json = False,
) -> None:
    """List the optional features of this machine, and what each missing one costs.

    The default lab needs none of them, so the exit code is 0 even if some are missing.
    """
    from lab.deploy.doctor import check_machine
    from windows.doctor import check_powershell, check_wsl

    if not kvm:
        wsl_checks = check_wsl(os.uname().release, os.environ)
        _print_checks([*check_machine(), check_powershell(), *wsl_checks], as_json)
        return
    from lab.commands.demo.kvm_trial import check_kvm_fully

    checks = check_kvm_fully()
    _print_checks(checks, as_json)
    if any(check.problem for check in checks):
        raise typer.Exit(EXIT_FAILED)


def _print_checks(checks: "Sequence[Check]", as_json: bool) -> None:
    if as_json:
        print_json(
            {
                "kernel": platform.release(),
                "machine": platform.machine(),
                "page_bytes": mmap.PAGESIZE,
                "python": platform.python_version(),
                "checks": [
                    {**asdict(entry), "available": entry.problem is None} for entry in checks
                ],
            }
        )
        return
    typer.echo(
        f"Linux {platform.release()} on {platform.machine()}, {mmap.PAGESIZE // 1024} KiB pages, "
        f"Python {platform.python_version()}"
    )
    for check in checks:
        if check.problem is None:
            typer.echo(f"ok       {check.name}" + (f": {check.detail}" if check.detail else ""))
        else:
            typer.echo(f"missing  {check.name}: {check.problem}")
            typer.echo(f"         Effect: {check.cost}.\n         Remedy: {check.remedy}.")


def add_to(app: typer.Typer) -> None:
    app.command("doctor", epilog=examples("hvlab doctor", "hvlab doctor --json"))(main)
