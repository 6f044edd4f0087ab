"""Writes docs/reference/vm-settings.md from the tables of settings. `make docs` runs it."""

import sys
from collections import defaultdict
from collections.abc import Collection, Iterable
from pathlib import Path

from protocol.units import exact_size
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS, HARD_DRIVE_SETTINGS
from protocol.vm_settings.host import CLUSTER_DEFAULTS, HOST_SETTINGS
from protocol.vm_settings.setting import Kind, VmSetting, When
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import SETTINGS

INTRODUCTION = """\
# VM and host settings

`make docs` generates this page.

| Kind | Meaning |
|---|---|
| real | It changes how hvlab behaves. |
| descriptive | It is validated, reads back and is exported. \
It describes something that a lab does not have, such as a firmware's console, \
so no result depends on it. |
| refused | On Windows it changes what a VM or a cluster does, \
and hvlab cannot do the same. \
Its default is accepted, and so is a value that asks for what hvlab does anyway. \
Any other fails with `not-emulated` before anything changes, \
and is a [gap](powershell.md#gaps) in a script. |
| refused for Linux | It is refused for a Linux guest. \
Unless it is also real, it is descriptive for a synthetic one, \
which has no firmware or processor to show it. |

The last table says [why each is refused](#why-settings-are-refused). Replica, Fibre Channel, GPUs,
shielding and resource pools have no settings:
[their cmdlets are refused](hyper-v.md#what-is-ignored-or-refused).

The name of a VM's setting is its key in [topologies](topology.md), in the [API](api.md) and in
`Set-VM -Setting`. With hyphens it is an option: `hvlab vm set web01 --processor-count 2`.

A setting with the default `true` or `false` takes either. Settings may change at any time, unless
their row says otherwise.
"""
_WHEN = {
    When.AT_CREATION: "never",
    When.OFF: "while off",
    When.OFF_OR_SAVED: "while off or saved",
    When.ALWAYS: "",
}


def _kind(setting: VmSetting) -> str:
    if setting.unemulated is None:
        return "real" if setting.has_effect else "descriptive"
    if setting.unemulated.only_linux:
        return "real, but refused for Linux" if setting.has_effect else "refused for Linux"
    return "real" if setting.has_effect else "refused"


def _cells(setting: VmSetting) -> dict[str, str]:
    """Return the setting's row, by the titles of the columns."""
    default, expected = setting.default, setting.expected
    if setting.kind is Kind.MEMORY:
        default = exact_size(int(default)) if default else default
        expected = "a size"
        if setting.maximum:
            expected = f"{exact_size(setting.minimum)} to {exact_size(setting.maximum)}"
    shown = "required" if default is None else f"`{default}`" if default != "" else "none"
    if setting.name in CLUSTER_DEFAULTS:
        shown = "the cluster's"
    is_flag = setting.kind is Kind.FLAG
    return {
        "Name": f"`{setting.name}`",
        "Kind": _kind(setting),
        "Default": shown.lower() if is_flag else shown,
        "Values": "" if is_flag else expected,
        "May change": _WHEN[setting.changes],
        "Meaning": setting.help,
    }


def _line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |\n"


def _table(title: str, rows: list[dict[str, str]]) -> str:
    columns = [column for column in rows[0] if any(row[column] for row in rows)]
    head = _line(columns) + "|---" * len(columns) + "|\n"
    body = "".join(_line(row[column] for column in columns) for row in rows)
    return f"\n## {title}\n\n{head}{body}"


def _refusals(settings: Iterable[VmSetting]) -> list[dict[str, str]]:
    """Return a row for each reason, with the settings that share it."""
    names: dict[tuple[str, str], list[str]] = defaultdict(list)
    for setting in settings:
        if refusal := setting.unemulated:
            scope = "for a Linux guest, " if refusal.only_linux else ""
            names[scope + refusal.reason, refusal.remedy].append(f"`{setting.name}`")
    return [
        {"Settings": " ".join(refused), "Because": reason, "Instead": remedy}
        for (reason, remedy), refused in names.items()
    ]


def render() -> str:
    sections: dict[str, Collection[VmSetting]] = {
        "VMs": sorted(SETTINGS.values(), key=lambda setting: setting.page),
        "Hosts": HOST_SETTINGS.values(),
        "Network adapters": ADAPTER_SETTINGS.values(),
        "Virtual switches": SWITCH_SETTINGS.values(),
        "Hard drives": HARD_DRIVE_SETTINGS.values(),
    }
    tables = [_table(title, list(map(_cells, settings))) for title, settings in sections.items()]
    refusals = _refusals(setting for settings in sections.values() for setting in settings)
    return INTRODUCTION + "".join(tables) + _table("Why settings are refused", refusals)


def main() -> None:
    Path(sys.argv[1]).write_text(render())


if __name__ == "__main__":
    main()
