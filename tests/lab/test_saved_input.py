"""Topologies, scenarios and records as editors save them, and beyond their limits."""

import pytest

from cli.errors import UsageError
from coordinator.vms.io.creation_schemas import CreateBody
from lab.common.errors import LabError, TopologyError
from lab.topology.topology import dump_topology, find_topology, load_topology, parse_topology
from lab.verify.checker.record import InvalidRecord, read_record
from lab.verify.scenarios.execution import load_script

TOPOLOGY = """# Zürich
name: small
networks:
  lan: {subnet: 10.0.1.0/24, rate: 1Gbps}
nodes:
  node1: {memory: 1G}
vms:
  a: {memory: 32 MB}
"""
SCRIPT = "# Zürich\nwith nodes 3\n1 kill node1\n"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_on_windows_load(tmp_path, encoding):
    (tmp_path / "lab.yaml").write_text(TOPOLOGY, encoding, newline="\r\n")
    (tmp_path / "script").write_text(SCRIPT, encoding, newline="\r\n")

    assert load_topology(tmp_path / "lab.yaml") == parse_topology(TOPOLOGY)
    assert load_script(tmp_path).description == "Zürich"


@pytest.mark.parametrize(
    "keys",
    [
        "memory: 4096",
        "memory: 1MiB, memory_in_use: 8192",
        "memory: 1MiB, local: true, disks: [{size: 512}]",
    ],
)
def test_small_size_needs_a_unit_unless_an_earlier_release_stored_it(tmp_path, keys):
    file = tmp_path / "lab.yaml"
    file.write_text(TOPOLOGY.replace("memory: 32 MB", keys))

    with pytest.raises(TopologyError, match=r"line \d+: vms\.a\..* has no unit"):
        find_topology(str(file))
    stored = load_topology(file)
    assert parse_topology(dump_topology(stored), is_typed=True) == stored


def test_topology_and_api_round_memory_alike():
    body = CreateBody.model_validate({"name": "a", "memory": "32 MB", "disks": ["1MB", "1GB"]})

    assert parse_topology(TOPOLOGY).vms["a"].memory == body.memory == 7813 * 4096
    assert body.disks == [1954 * 512, 10**9]


@pytest.mark.parametrize("load", [load_topology, load_script])
def test_huge_file_is_refused(tmp_path, load):
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(3 * 10**9)
    with pytest.raises(LabError, match="the limit is 4MiB"):
        load(tmp_path / "huge")


@pytest.mark.parametrize("text", ["", "\ufeff\r\n", "# only a comment\n"])
def test_empty_scenario_is_an_error(tmp_path, text):
    (tmp_path / "script").write_text(text, "utf-8")
    with pytest.raises(UsageError, match="is empty"):
        load_script(tmp_path)


@pytest.mark.parametrize("depth", [40, 100_000])
def test_deep_nesting_is_refused(depth):
    nested = "[" * depth + "]" * depth
    with pytest.raises(TopologyError, match="32 levels"):
        parse_topology(f"name: {nested}")
    with pytest.raises(InvalidRecord, match="32 levels"):
        read_record([f'{{"at": {nested}}}'])


def test_syntax_error_points_out_a_no_break_space():
    with pytest.raises(TopologyError, match="line 2 has a no-break space"):
        parse_topology(TOPOLOGY.replace("name: ", "name:\u00a0"))


def test_brackets_in_a_string_are_not_nesting():
    name = "[" * 100
    assert read_record([f'{{"what": "lab", "at": 0, "name": "\\"{name}"}}\n']).lab.name[1:] == name


def test_record_line_whose_type_is_not_a_string_is_refused():
    with pytest.raises(InvalidRecord, match="unknown type"):
        read_record(['{"what": []}\n'])
