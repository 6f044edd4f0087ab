"""Runs a rig's command, and reports its errors as `hvlab` does."""

import sys
from collections.abc import Callable

import typer

from lab.common.errors import LabError


def run_command(command: Callable[..., None]) -> None:
    try:
        typer.run(command)
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        sys.exit(error.exit_code)
