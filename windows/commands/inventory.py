"""`hvlab inventory`: print the Ansible inventory of a lab's WinRM endpoints."""

import contextlib
import os
import re
import stat
import sys
from collections.abc import Sequence
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.labs import LabName, find_lab, print_json
from lab.common.errors import LabError
from lab.process.home import WINRM_HOST, WINRM_USER
from protocol.advice import advise
from windows.winrm.inventory import Connection, build_inventory


def inventory(
    connection: Annotated[
        Connection, typer.Option(case_sensitive=False, help="Ansible's connection plugin.")
    ] = Connection.WINRM,
    groups: Annotated[
        list[str] | None,
        typer.Option(
            "--group", metavar="GROUP", help="Also put the nodes into this group. Repeatable."
        ),
    ] = None,
    https: Annotated[
        bool, typer.Option("--https", help="Connect over HTTPS, and trust the lab's CA.")
    ] = False,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print an Ansible inventory for the WinRM endpoints of a lab (see hvlab up --winrm).

    It contains the password, so a file that it is redirected to gets mode 600.
    """
    import yaml

    from lab.deploy.winrm import read_password

    check_groups(groups or ())
    record = find_lab(name)
    if not record.endpoints:
        raise LabError(
            f"lab {record.name!r} has no WinRM endpoints: add them with "
            f"{advise('up --name', record.name)} --winrm"
        )
    if https and not record.winrm_ca_path.exists():
        raise LabError(
            f"the endpoints of lab {record.name!r} have no certificates: restart it with hvlab "
            "down --keep and hvlab up"
        )
    ports = {endpoint.node: endpoint.port for endpoint in record.endpoints}
    password = read_password(record)
    ca_file = str(record.winrm_ca_path) if https else ""
    data = build_inventory(
        WINRM_HOST, ports, WINRM_USER, password, connection, groups or (), ca_file
    )
    _make_output_private()
    if as_json:
        print_json(data)
    else:
        typer.echo(yaml.safe_dump(data, sort_keys=False), nl=False)


def check_groups(groups: Sequence[str]) -> None:
    for group in groups:
        if not re.fullmatch(r"[A-Za-z_]\w*", group, re.ASCII) or group in ("all", "ungrouped"):
            raise typer.BadParameter(
                f"invalid group {group!r}: use letters, digits and _, no digit first, and neither "
                "all nor ungrouped"
            )


def _make_output_private() -> None:
    """If stdout is a regular file, let only its owner read it."""
    with contextlib.suppress(OSError):  # in a batch it has no descriptor
        descriptor = sys.stdout.fileno()
        if stat.S_ISREG(os.fstat(descriptor).st_mode):
            os.fchmod(descriptor, 0o600)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab inventory > inventory.yml",
            "hvlab inventory --connection psrp --https --group hyperv",
            "hvlab inventory --json",
        )
    )(inventory)
