"""Generates `hvlab/options.py` from the request bodies of the API; `make docs` runs it."""

from pathlib import Path

from coordinator.migration.io.api import MigrateBody
from coordinator.vms.io.api import CreateBody

PATH = Path(__file__).parents[2] / "hvlab/options.py"
HEAD = '''"""The further keyword arguments of `Lab.migrate` and `Lab.create_vm`.

`make docs` generates this file from the API's request bodies; see docs/reference/api.md.
"""

import os
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict
'''
TYPES = {
    "boolean": "bool",
    "integer": "int | str",  # a size or a rate may have a unit
    "number": "float | str",
    "array": "Sequence[Any]",
    "object": "Mapping[str, Any]",
}
WITH_UNITS = ("delta", "rate", "downtime")
FILES = ("kernel", "initrd", "disk_image", "container_image")
PROGRAM_TYPES = {
    "env": "Mapping[str, str] | Sequence[str] | None",
    "cap_add": "str | Sequence[str] | None",
    "command": "str | Sequence[str] | None",
    "ports": "Sequence[int | str] | None",
    "files": "Mapping[str, str | os.PathLike[str] | bytes] | None",
}
OTHER_VM_NAMES = """\
    # The names of topologies and of `hvlab vm create`
    disk: str | int | Sequence[str | int] | None
    dynamic_disks: bool | None
    parent: str | Sequence[str] | None
    port: int | Sequence[int] | None
    no_ha: bool | None
    off: bool | None
    no_wait: bool | None
    group: Mapping[str, Any] | None
    resource: Mapping[str, Any] | None
    configuration: Mapping[str, Any] | None
    checkpoints: Sequence[str] | None
"""


def annotation(name, schema):
    if name in PROGRAM_TYPES:
        return PROGRAM_TYPES[name]
    if name in FILES:
        return "str | os.PathLike[str] | None"
    if name in WITH_UNITS:
        return "str | float | None"
    choices = schema.get("anyOf", [schema])
    kinds = [choice.get("type") for choice in choices if choice.get("type") != "null"]
    names = " | ".join(TYPES.get(str(kind), "str") for kind in kinds).split(" | ")
    return " | ".join([*dict.fromkeys(names), "None"])


def typed_dict(name, model, positional):
    properties = model.model_json_schema()["properties"]
    lines = [
        f"    {field}: {annotation(field, schema)}\n"
        for field, schema in properties.items()
        if field not in positional
    ]
    return f"\n\nclass {name}(TypedDict, total=False):\n{''.join(lines)}"


def text():
    migrate = typed_dict("MigrateOptions", MigrateBody, ["to"])
    create = typed_dict("VmOptions", CreateBody, ["name", "memory", "node", "workload", "guest"])
    return HEAD + migrate + create + OTHER_VM_NAMES


if __name__ == "__main__":
    PATH.write_text(text())
