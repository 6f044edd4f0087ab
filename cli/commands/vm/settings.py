"""`hvlab vm set` and `hvlab vm rename`."""

from typing import Annotated

import typer

from cli.command import api_command
from cli.commands.csv import parse_on_off
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.render import tables
from cli.session import Command, Session, examples
from protocol.names import PAGE_BYTES
from protocol.units import parse_size

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]


@api_command
def change(
    name: Name,
    memory: Annotated[str | None, typer.Option(help="Memory size, such as 1GiB.")] = None,
    switch: Annotated[str | None, typer.Option(help="Virtual switch to connect the VM to.")] = None,
    no_switch: Annotated[
        bool, typer.Option("--no-switch", help="Disconnect the VM from its virtual switch.")
    ] = False,
    compatible: Annotated[
        str | None,
        typer.Option(
            metavar="on|off",
            help="Processor compatibility mode: expose only features common to all of the "
            "vendor's processors.",
        ),
    ] = None,
    notes: Annotated[
        str | None, typer.Option(help="Any text. Can be set while the VM runs.")
    ] = None,
) -> Command:
    """Change the settings of a VM that is off.

    In compatibility mode, a VM can migrate to any processor from the same vendor. Otherwise it gets
    all features of the node on which it starts, and can migrate only to nodes that have them too.
    """
    if no_switch and switch is not None:
        raise UsageError("--switch cannot be combined with --no-switch")
    try:
        memory_bytes = None if memory is None else parse_size(memory, PAGE_BYTES)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    settings = {
        "memory": memory_bytes,
        "switch": "" if no_switch else switch,
        "compatible": None if compatible is None else parse_on_off(compatible),
        "notes": notes,
    }
    body = {key: value for key, value in settings.items() if value is not None}
    if not body:
        raise UsageError(
            "nothing to change: pass --memory, --switch, --no-switch, --compatible or --notes"
        )

    async def command(session: Session) -> int:
        row = await session.api.patch(path("vms", name), body)
        session.show(row, lambda: [tables.vm(row)])
        return EXIT_OK

    return command


@api_command
async def rename(
    session: Session,
    name: Name,
    new_name: Annotated[str, typer.Argument(metavar="NEW_NAME", help="Its new name.")],
) -> int:
    """Rename a VM that is off or saved, and its group.

    Its folder keeps the old name, as on Windows. A later VM of that name gets another folder.
    """
    row = await session.api.post(path("vms", name, "rename"), {"name": new_name})
    files = f" Its files stay in {row['home']}/{row['folder']}." if row["home"] else ""
    session.show(row, lambda: [f"{name} was renamed to {row['name']}.{files}"])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    lines = (
        "hvlab vm set sql01 --memory 128MiB --switch external",
        "hvlab vm set sql01 --compatible on",
    )
    vm.command("set", epilog=examples(*lines))(change)
    vm.command("rename", epilog=examples("hvlab vm rename sql01 orders"))(rename)
