"""`hvlab vm add-adapter`, `set-adapter` and `remove-adapter`."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.commands.vm.setting_options import Given, parse_settings, setting_options
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.render import tables
from cli.session import Command, Data, Session, examples
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS

if TYPE_CHECKING:
    from protocol.api.vms import Vm as VmData


Vm = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]
Which = Annotated[str, typer.Argument(metavar="ADAPTER", help="Number or name of the adapter.")]
OPTIONS = {
    (option := "adapter_name" if name == "name" else name): setting._replace(name=option)
    for name, setting in ADAPTER_SETTINGS.items()
}
"""The settings by their options: `--name` is the lab's."""


def _body(given: Mapping[str, Given]) -> Data:
    return {OPTIONS[name].key: value for name, value in parse_settings(given, OPTIONS).items()}


def _show(session: Session, row: "VmData") -> int:
    session.show(row, lambda: [tables.vm(row)])
    return EXIT_OK


@api_command
@setting_options(OPTIONS.values())
def add(name: Vm, **settings: Given) -> Command:
    """Add a network adapter to a VM."""
    body = _body(settings)

    async def command(session: Session) -> int:
        return _show(session, await session.api.post(path("vms", name, "adapters"), body))

    return command


@api_command
@setting_options(OPTIONS.values())
def change(
    name: Vm,
    adapter: Which,
    no_switch: Annotated[
        bool, typer.Option("--no-switch", help="Disconnect it from its virtual switch.")
    ] = False,
    **settings: Given,
) -> Command:
    """Connect or disconnect a network adapter, or change its VLAN or other settings."""
    if no_switch and settings["switch"] is not None:
        raise UsageError("--switch cannot be combined with --no-switch")
    body = _body(settings | {"switch": ""} if no_switch else settings)
    if not body:
        raise UsageError("nothing to change: pass an option such as --switch or --vlan-id")

    async def command(session: Session) -> int:
        return _show(session, await session.api.patch(path("vms", name, "adapters", adapter), body))

    return command


@api_command
async def remove(session: Session, name: Vm, adapter: Which) -> int:
    """Remove a network adapter from a VM."""
    return _show(session, await session.api.delete(path("vms", name, "adapters", adapter)))


def add_to(vm: typer.Typer) -> None:
    line = "hvlab vm add-adapter sql01 --adapter-name backup --switch external --vlan-id 20"
    vm.command("add-adapter", epilog=examples(line))(add)
    lines = (
        "hvlab vm set-adapter sql01 backup --no-switch",
        "hvlab vm set-adapter sql01 1 --vlan-mode trunk --vlan-list 10,20-29",
    )
    vm.command("set-adapter", epilog=examples(*lines))(change)
    vm.command("remove-adapter", epilog=examples("hvlab vm remove-adapter sql01 2"))(remove)
