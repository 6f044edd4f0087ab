"""`hvlab vm set`, `rename` and `upgrade`."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.commands.vm.program_options import CapAdd, CommandLine, Env, Files, program_fields
from cli.commands.vm.setting_options import Given, parse_settings, setting_options
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.render import tables
from cli.session import Command, Data, Session, examples
from protocol.vm_settings.table import SETTINGS

if TYPE_CHECKING:
    from protocol.api.vms import Vm


Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]


@api_command
@setting_options(SETTINGS.values())
def change(
    name: Name,
    no_switch: Annotated[
        bool, typer.Option("--no-switch", help="Disconnect the VM from its virtual switch.")
    ] = False,
    env: Env = None,
    remove_env: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="Undo --env for this variable. Can be repeated."),
    ] = None,
    command_line: CommandLine = None,
    files: Files = None,
    remove_files: Annotated[
        list[str] | None,
        typer.Option(metavar="PATH", help="Undo --files for this path. Can be repeated."),
    ] = None,
    cap_add: CapAdd = None,
    remove_cap_add: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="Undo --cap-add for this capability. Can be repeated."),
    ] = None,
    **settings: Given,
) -> Command:
    """Change the settings of a VM.

    In compatibility mode, a VM can migrate to any processor from the same vendor. Otherwise it gets
    all features of the node on which it starts, and can migrate only to nodes that have them too.
    """
    if no_switch and settings["switch"] is not None:
        raise UsageError("--switch cannot be combined with --no-switch")
    body: Data = parse_settings(settings | {"switch": ""} if no_switch else settings)
    body |= program_fields(env, command_line, files, cap_add)
    body |= {"remove_env": remove_env} if remove_env else {}
    body |= {"remove_files": remove_files} if remove_files else {}
    body |= {"remove_cap_add": remove_cap_add} if remove_cap_add else {}
    if not body:
        raise UsageError("nothing to change: pass an option such as --memory or --switch")

    async def command(session: Session) -> int:
        if files:
            body["files"] = session.pack_files(body["files"])
        row: Vm = await session.api.patch(path("vms", name), body)
        session.show(row, lambda: [tables.vm(row)])
        return EXIT_OK

    return command


@api_command
async def rename(
    session: Session,
    name: Name,
    new_name: Annotated[str, typer.Argument(metavar="NEW_NAME", help="Its new name.")],
) -> int:
    """Rename a VM and its group.

    Its folder keeps the old name, as on Windows. A later VM of that name gets another folder.
    """
    row: Vm = await session.api.post(path("vms", name, "rename"), {"name": new_name})
    files = f" Its files stay in {row['home']}/{row['folder']}." if row["home"] else ""
    session.show(row, lambda: [f"{name} was renamed to {row['name']}.{files}"])
    return EXIT_OK


@api_command
async def upgrade(session: Session, name: Name) -> int:
    """Give a VM that is off the newest configuration version of the functional level.

    This cannot be undone, and the VM no longer runs on hosts that lack that version.
    """
    row: Vm = await session.api.post(path("vms", name, "upgrade"))
    session.show(row, lambda: [f"{row['name']} has configuration version {row['version']}."])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    lines = (
        "hvlab vm set sql01 --memory 128MiB --switch external",
        "hvlab vm set sql01 --compatible on",
    )
    vm.command("set", epilog=examples(*lines))(change)
    vm.command("rename", epilog=examples("hvlab vm rename sql01 orders"))(rename)
    vm.command("upgrade", epilog=examples("hvlab vm upgrade sql01"))(upgrade)
