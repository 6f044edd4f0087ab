"""Writes protocol/api/settings.py from the tables of settings. `make docs` runs it."""

from pathlib import Path

from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import GENERATED_SETTINGS

FILE = Path(__file__).parents[2] / "protocol/api/settings.py"

TYPES = {Kind.FLAG: "bool", Kind.NUMBER: "int", Kind.MEMORY: "int"}
TYPES |= {Kind.TEXT: "str", Kind.CHOICE: "str"}

HEADER = '''\
"""The settings in responses. `make docs` generates this file from `protocol/vm_settings/`."""

from typing import Annotated, TypedDict

from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS as ADAPTER
from protocol.vm_settings.host import HOST_SETTINGS as HOST
from protocol.vm_settings.table import SETTINGS as VM
'''


def _class(name, table, settings):
    fields = [f'    {s.name}: Annotated[{TYPES[s.kind]}, {table}["{s.name}"]]\n' for s in settings]
    return f"\n\nclass {name}(TypedDict):\n{''.join(fields)}"


def source():
    return (
        HEADER
        + _class("HostSettings", "HOST", HOST_SETTINGS.values())
        + _class("VmSettings", "VM", GENERATED_SETTINGS)
        + _class("AdapterSettings", "ADAPTER", ADAPTER_SETTINGS.values())
    )


if __name__ == "__main__":
    FILE.write_text(source())
