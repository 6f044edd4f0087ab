"""Writes docs/reference/vm-settings.md from the tables of settings. `make docs` runs it."""

import sys
from collections.abc import Iterable
from pathlib import Path

from protocol.units import exact_size
from protocol.vm_settings.host import CLUSTER_DEFAULTS, HOST_SETTINGS
from protocol.vm_settings.setting import Kind, VmSetting, When
from protocol.vm_settings.table import SETTINGS

INTRODUCTION = """\
# VM and host settings

`make docs` generates this page.

Every setting is real, stored or refused. A **real** setting changes how hvlab behaves. A **stored**
one is validated, reads back and is exported, but has no effect. Replica, Fibre Channel, GPUs,
shielding and resource pools are [refused](hyper-v.md#what-is-ignored-or-refused).

A setting's name is its key in [topologies](topology.md), in the [API](api.md) and in
`Set-VM -Setting`. With hyphens it is an option: `hvlab vm set web01 --processor-count 2`.
"""
_WHEN = {
    When.AT_CREATION: "never",
    When.OFF: "while off",
    When.OFF_OR_SAVED: "while off or saved",
    When.ALWAYS: "at any time",
}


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
        "real" if setting.has_effect else "stored",
        shown.lower() if setting.kind is Kind.FLAG else shown,
        expected,
        _WHEN[setting.changes],
        setting.help,
    )
    return f"| {' | '.join(cells)} |\n"


def _table(title: str, settings: Iterable[VmSetting]) -> str:
    head = "| Name | Kind | Default | Values | May change | Meaning |\n|---|---|---|---|---|---|\n"
    return f"\n## {title}\n\n{head}{''.join(map(_row, settings))}"


def render() -> str:
    by_page = sorted(SETTINGS.values(), key=lambda setting: setting.page)
    return INTRODUCTION + _table("VMs", by_page) + _table("Hosts", HOST_SETTINGS.values())


def main() -> None:
    Path(sys.argv[1]).write_text(render())
