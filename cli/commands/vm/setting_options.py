"""Command line options for the settings in the table of VM settings."""

import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Annotated, Any, TypeVar

import typer

from cli.commands.csv import parse_on_off
from cli.errors import UsageError
from cli.help import STORED_PANEL
from protocol.names import PAGE_BYTES
from protocol.units import parse_size
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Kind, Value, VmSetting, When
from protocol.vm_settings.table import SETTINGS

_Function = TypeVar("_Function", bound=Callable[..., Any])
Given = int | str | None
"""An option's value as Typer passes it. None if the option is absent."""

PLACEHOLDERS = {
    Kind.FLAG: "on|off",
    Kind.NUMBER: "N",
    Kind.MEMORY: "SIZE",
    Kind.TEXT: "TEXT",
    Kind.CHOICE: "NAME",
}


def setting_options(
    settings: Iterable[VmSetting], is_of_vm: bool = True
) -> Callable[[_Function], _Function]:
    """Return a decorator that gives a command an option for each of `settings`.

    The command receives them in its last parameter, `**settings`, which `parse_settings` reads.
    """

    def extend(function: _Function) -> _Function:
        *own, _ = inspect.signature(function).parameters.values()
        added = [_parameter(setting, is_of_vm) for setting in settings]
        vars(function)["__signature__"] = inspect.Signature([*own, *added])
        return function

    return extend


def _parameter(setting: VmSetting, is_of_vm: bool) -> inspect.Parameter:
    # The values are in the help text: a wide column of them would cut off the options' names.
    sentences = [setting.description]
    if setting.kind in (Kind.NUMBER, Kind.CHOICE):
        sentences.append(f"Takes {setting.expected}.")
    if is_of_vm and setting.changes is When.ALWAYS:
        sentences.append("Can be changed while the VM runs.")
    is_number = setting.kind is Kind.NUMBER
    option = typer.Option(
        setting.option,
        help=" ".join(sentences),
        metavar=PLACEHOLDERS[setting.kind],
        rich_help_panel=f"Settings: {setting.page}" if setting.has_effect else STORED_PANEL,
    )
    annotation = Annotated[int | None, option] if is_number else Annotated[str | None, option]
    kind = inspect.Parameter.KEYWORD_ONLY
    return inspect.Parameter(setting.name, kind, default=None, annotation=annotation)


def parse_settings(
    given: Mapping[str, Given], table: Mapping[str, VmSetting] = SETTINGS | HOST_SETTINGS
) -> dict[str, Value]:
    """Return the request fields for the options that were given. Raises UsageError."""
    return {name: _parse(table[name], value) for name, value in given.items() if value is not None}


def _parse(setting: VmSetting, value: int | str) -> Value:
    if setting.kind is Kind.FLAG:
        return parse_on_off(str(value))
    is_unknown = setting.kind is Kind.CHOICE and setting.choice(value) not in setting.choices
    if is_unknown or (setting.kind is Kind.NUMBER and not setting.accepts(value)):
        raise UsageError(f"invalid {setting.option} {value!r}: expected {setting.expected}")
    try:
        return parse_size(str(value), PAGE_BYTES) if setting.kind is Kind.MEMORY else value
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
