"""Writes docs/reference/vm-settings.md from the tables of settings. `make docs` runs it."""

import sys
from collections.abc import Iterable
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
| refused for Linux | It is refused for a Linux guest, and descriptive for a synthetic one, \
which has no firmware or processor to show it. |

A lab, an export or a checkpoint of an earlier release keeps the refused values that it has. They
have no effect, and can be set back to the default. Replica, Fibre Channel, GPUs, shielding and
resource pools have no settings: [their cmdlets are refused](hyper-v.md#what-is-ignored-or-refused).

The name of a VM's setting is its key in [topologies](topology.md), in the [API](api.md) and in
`Set-VM -Setting`. With hyphens it is an option: `hvlab vm set web01 --processor-count 2`.
"""
_WHEN = {
    When.AT_CREATION: "never",
    When.OFF: "while off",
    When.OFF_OR_SAVED: "while off or saved",
    When.ALWAYS: "at any time",
}


def _kind(setting: VmSetting) -> str:
    if setting.has_effect:
        return "real"
    if setting.unemulated is None:
        return "descriptive"
    return "refused for Linux" if setting.unemulated.only_linux else "refused"


def _row(setting: VmSetting) -> str:
    default, expected = setting.default, setting.expected
    if setting.kind is Kind.MEMORY:
        default = exact_size(int(default)) if default else default
        expected = "a size"
        if setting.maximum:
            expected = f"{exact_size(setting.minimum)} to {exact_size(setting.maximum)}"
    shown = "required" if default is None else f"`{default}`" if default != "" else "none"
    if setting.name in CLUSTER_DEFAULTS:
        shown = "the cluster's"
    cells = (
        f"`{setting.name}`",
        _kind(setting),
        shown.lower() if setting.kind is Kind.FLAG else shown,
        expected,
        _WHEN[setting.changes],
        setting.description if setting.unemulated else setting.help,
    )
    return f"| {' | '.join(cells)} |\n"


def _table(title: str, settings: Iterable[VmSetting]) -> str:
    head = "| Name | Kind | Default | Values | May change | Meaning |\n|---|---|---|---|---|---|\n"
    return f"\n## {title}\n\n{head}{''.join(map(_row, settings))}"


def render() -> str:
    by_page = sorted(SETTINGS.values(), key=lambda setting: setting.page)
    tables = (
        _table("VMs", by_page),
        _table("Hosts", HOST_SETTINGS.values()),
        _table("Network adapters", ADAPTER_SETTINGS.values()),
        _table("Virtual switches", SWITCH_SETTINGS.values()),
        _table("Hard drives", HARD_DRIVE_SETTINGS.values()),
    )
    return INTRODUCTION + "".join(tables)


def main() -> None:
    Path(sys.argv[1]).write_text(render())


if __name__ == "__main__":
    main()
