"""`hvlab vm make-ha` and `hvlab vm remove-role`."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK
from cli.paths import path
from cli.render import tables
from cli.session import Session, examples

if TYPE_CHECKING:
    from protocol.api.vms import Vm


Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]


@api_command
async def make_ha(session: Session, name: Name) -> int:
    """Make a VM highly available, and report which nodes could not run it.

    It becomes a cluster group, which fails over and can migrate. Its files must be on a shared
    volume. It may be running.
    """
    report = await session.api.post(path("vms", name, "make-ha"))
    rows = [[check["name"], check["result"], check["message"]] for check in report["checks"]]
    warnings = ", with warnings" if report["result"] == "Warning" else ""
    session.show(
        report,
        lambda: [
            tables.table("High availability", ("check", "result", "finding"), rows),
            f"{report['vm']} is highly available{warnings}.",
        ],
    )
    return EXIT_OK


@api_command
async def remove_role(session: Session, name: Name) -> int:
    """Delete a VM's cluster group and its settings, and keep the VM.

    A running VM keeps running. It stays on its node and no longer fails over.
    """
    row: Vm = await session.api.post(path("vms", name, "remove-role"))
    line = f"{row['name']} is no longer highly available. It stays on {row['node']}."
    session.show(row, lambda: [line])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    vm.command("make-ha", epilog=examples("hvlab vm make-ha web02"))(make_ha)
    vm.command("remove-role", epilog=examples("hvlab vm remove-role web02"))(remove_role)
