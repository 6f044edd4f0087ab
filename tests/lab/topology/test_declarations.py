"""Every setting of the schemas is applied, descriptive or refused. See effects.yaml."""

import re
from pathlib import Path

import pytest
import yaml

from coordinator.properties import PROPERTIES
from coordinator.store.group_properties import GROUP, RESOURCE
from lab.topology.fabric_support import DECLARED, SETTINGS, WAYS, Applied, fabric_refusals
from lab.topology.topology import Topology, builtin
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS, HARD_DRIVE_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import SETTINGS as VM_SETTINGS

TESTS = Path(__file__).parents[2]
EVIDENCE = yaml.safe_load(Path(__file__).with_name("effects.yaml").read_text())
TABLES = {
    "vms.*.": VM_SETTINGS,
    "nodes.*.": HOST_SETTINGS,
    "vms.*.adapters.*.": ADAPTER_SETTINGS,
    "switches.": SWITCH_SETTINGS,
    "drives.": HARD_DRIVE_SETTINGS,
    "properties.": {name: entry for name, entry in PROPERTIES.items() if entry.writable},
}
TABLED = {prefix + name: row for prefix, table in TABLES.items() for name, row in table.items()}
OF_ROLES = {f"vms.*.group.{name}" for name in GROUP} | {
    f"vms.*.resource.{name}" for name in RESOURCE
}


def keys_of(model):
    """Return the pattern of each key in a model's JSON Schema, such as `networks.*.rate`."""
    schema = model.model_json_schema()

    def walk(part, prefix):
        if "$ref" in part:
            part = schema["$defs"][part["$ref"].rpartition("/")[2]]
        for name, value in part.get("properties", {}).items():
            yield prefix + name
            yield from walk(value, f"{prefix}{name}.")
        for choice in (*part.get("anyOf", ()), *part.get("oneOf", ())):
            yield from walk(choice, prefix)
        for entry in (part.get("items"), part.get("additionalProperties")):
            if isinstance(entry, dict):
                yield from walk(entry, f"{prefix}*.")

    return set(walk(schema, ""))


def expand(texts):
    keys = set()
    for text in texts:
        for word in text.split():
            if word.endswith("."):
                prefix = word.lstrip(".")
            else:
                keys.add(prefix + word)
    return keys


def files_with_tests():
    return [entry for level in ("observed", "indirect") for entry in EVIDENCE[level].items()]


def test_table_has_exactly_the_keys_of_the_schema():
    keys = keys_of(Topology)

    assert keys - DECLARED == set(), "declare them in lab/topology/fabric_support.py"
    assert DECLARED - keys == set()


def test_table_has_a_cell_for_every_way_of_running():
    assert [name for name, row in SETTINGS.items() if row.cells.keys() != WAYS.keys()] == []


@pytest.mark.parametrize("way", WAYS)
def test_key_that_the_table_lacks_is_found_and_refused(way):
    class Extended(Topology):
        colour: str = ""

    topology = Extended(**dict(builtin("two-nodes")), colour="red")

    assert keys_of(Extended) - DECLARED == {"colour"}
    assert any(line.startswith("colour: ") for line in fabric_refusals(topology, way))


def test_every_setting_has_a_test_or_a_reason_or_is_refused():
    tested = expand(keys for _, tests in files_with_tests() for keys in tests.values())
    described = expand(EVIDENCE["descriptive"].values())
    of_topology = {
        key
        for row in SETTINGS.values()
        if any(isinstance(cell, Applied) for cell in row.cells.values())
        for key in row.patterns
    }
    known = {*DECLARED, *TABLED, *OF_ROLES, "vms.*.configuration.*"}
    sections = {key for key in DECLARED if any(other.startswith(f"{key}.") for other in known)}
    sections.remove("nodes.*.networks")  # as a list, it is a setting of its own
    applied = of_topology - sections - TABLED.keys()
    applied |= {key for key, row in TABLED.items() if row.has_effect} | (OF_ROLES - described)
    descriptive = {key for key, row in TABLED.items() if not (row.has_effect or row.unemulated)}

    assert tested == applied
    assert described - OF_ROLES == descriptive


def test_named_tests_exist():
    missing = [
        f"{file}::{name}"
        for file, tests in files_with_tests()
        for name in tests
        if not re.search(rf"^(async )?def {name}\(", (TESTS / file).read_text(), re.MULTILINE)
    ]

    assert missing == []
