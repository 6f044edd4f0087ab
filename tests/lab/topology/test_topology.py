import json
from pathlib import Path

import pytest
from pydantic import ValidationError

from lab.common.errors import TopologyError
from lab.topology.checks import check_machine
from lab.topology.topology import (
    builtin,
    builtin_names,
    builtin_text,
    dump_topology,
    find_topology,
    load_topology,
    parse_topology,
    topology_schema,
)
from protocol.io.packages import ROOT
from protocol.names import Timing, Workload

WHOLE = """\
name: demo
timing: {delay: 250ms, threshold: 3}
networks:
  management: {subnet: 10.0.1.0/24, role: ClusterAndClient, gateway: true}
  migration:  {subnet: 10.0.2.0/24, role: Cluster, metric: 500}
  csv:        {subnet: 10.0.3.0/24}
nodes:
  node1: {memory: 2GiB, networks: [management, csv]}
  node2:
coordinator: {networks: [management]}
vms:
  sql01: {memory: 1GiB, node: node1, workload: "hotspot:rate=50MB/s,set=64MiB", fill: files}
"""

SMALL = """\
name: small
networks:
  lan: {subnet: 10.0.1.0/24}
nodes:
  node1: {memory: 1GiB}
"""


def test_full_topology_parses_with_units_and_defaults() -> None:
    topology = parse_topology(WHOLE)

    assert topology.clocks == Timing(delay_s=0.25, threshold=3)
    assert topology.nodes["node1"].memory == 2 * 2**30
    assert topology.nodes["node2"].memory == 4 * 2**30
    assert topology.networks_of("node1") == ("management", "csv")
    assert topology.networks_of("node2") == ("management", "migration", "csv")
    assert topology.networks_of_coordinator("coordinator") == ("management",)
    assert topology.vms["sql01"].parsed_workload == Workload("hotspot", 50_000_000, 64 * 2**20)


def test_default_roles_and_metrics_depend_on_the_gateway() -> None:
    topology = parse_topology(WHOLE)

    assert topology.metrics() == {"management": 10000, "migration": 500, "csv": 1000}
    assert topology.role("csv") == "Cluster"
    assert builtin("demo").role("management") == "ClusterAndClient"


def test_topology_is_immutable() -> None:
    topology = parse_topology(SMALL)
    with pytest.raises(ValidationError):
        topology.name = "other"


@pytest.mark.parametrize(
    ("old", "new", "line", "fragment"),
    [
        ("memory: 1GiB", "memroy: 1GiB", 5, "unknown key 'memroy' in nodes.node1: did you mean"),
        (
            "name: small",
            "name: small\ncolour: red",
            2,
            "unknown key 'colour': expected one of name",
        ),
        ("name: small\n", "", 1, "missing key 'name'"),
        ("lan: {subnet: 10.0.1.0/24}", "lan: {}", 3, "missing key 'subnet' in networks.lan"),
        (
            "nodes:",
            "nodes:\n  node1: {}",
            6,
            "duplicate key 'node1' in nodes, first used on line 5",
        ),
        ("name: small", "name: my_lab", 1, "invalid name 'my_lab'"),
        ("name: small", "name: 7", 1, "as a string: quote it"),
        ("name: small", "name: off", 1, "as a string: quote it"),
        ("name: small", "name: [a]", 1, "should be a valid string"),
        ("node1:", "node_1:", 5, "invalid name 'node_1'"),
        ("node1:", "yes:", 5, "YAML does not read yes as a string: quote it"),
        ("node1:", "? [a]\n  :", 5, "YAML does not read this key as a string"),
        ("node1:", "coordinator:", 5, "'coordinator' is a reserved name"),
        ("node1:", "lan:", 5, "'lan' is already the name of one of the networks"),
        ("memory: 1GiB", "memory: 0", 5, "invalid memory size of 0 bytes"),
        ("memory: 1GiB", "memory: -4096", 5, "must not be negative"),
        ("memory: 1GiB", "memory: 5000", 5, "multiple of 4096"),
        ("memory: 1GiB", "memory: lots", 5, "invalid size 'lots': expected a value such as 1GiB"),
        ("memory: 1GiB", "memory: true", 5, "invalid size True"),
        ("memory: 1GiB", "processor: Xeon 550", 5, "did you mean 'Xeon 5500'?"),
        ("memory: 1GiB", "processor: [Z80]", 5, "unknown processor ['Z80']"),
        ("memory: 1GiB", "networks: []", 5, "node 'node1' has no NIC"),
        ("memory: 1GiB", "networks: [lna]", 5, "unknown network 'lna': did you mean 'lan'?"),
        ("memory: 1GiB", "networks: [lan, lan]", 5, "lists network 'lan' twice"),
        ("memory: 1GiB", "networks: lan", 5, "should be a valid tuple"),
        ("{memory: 1GiB}", "4GiB", 5, "must be a mapping"),
        ("10.0.1.0/24", "10.0.1.5/24", 3, "did you mean 10.0.1.0/24?"),
        ("10.0.1.0/24", "10.0.1.0", 3, "invalid subnet '10.0.1.0': expected"),
        (
            "10.0.1.0/24",
            "127.0.1.0/24",
            3,
            "127.0.1.0/24 overlaps a reserved address range: choose",
        ),
        ("10.0.1.0/24", "224.0.1.0/24", 3, "224.0.1.0/24 overlaps a reserved"),
        ("10.0.1.0/24", "lan", 3, "expected a value such as 10.0.1.0/24"),
        ("10.0.1.0/24", "10.0.1.0/31", 3, "room for 0 hosts, but needs 2"),
        ("10.0.1.0/24}", "10.0.1.0/24, role: none}", 3, "should be 'None', 'Cluster' or"),
        ("10.0.1.0/24}", "10.0.1.0/24, metric: 0}", 3, "greater than or equal to 1"),
        ("10.0.1.0/24}", "10.0.1.0/24, role: None}", 5, "shares no cluster network"),
        ("nodes:", "  b: {subnet: 10.0.1.0/24}\nnodes:", 4, "already the subnet of 'lan'"),
        ("nodes:", "  b: {subnet: 10.0.0.0/16}\nnodes:", 4, "overlaps 10.0.1.0/24 of 'lan'"),
        (
            "nodes:\n  node1: {memory: 1GiB}",
            "  b: {subnet: 10.0.2.0/24}\nnodes:\n  node1: {networks: [lan]}",
            4,
            "network 'b' has no NICs",
        ),
        ("name: small", "name: small\ntiming: {delay: 1}", 2, "expected a value such as 1000ms"),
        ("name: small", "name: small\ntiming: {delay: 1w}", 2, "expected a value such as 1000ms"),
        ("name: small", "name: small\ntiming: {delay: 2ms}", 2, "choose 20ms to 60s"),
        ("name: small", "name: small\ntiming: {threshold: 0}", 2, "greater than or equal to 2"),
        ("name: small", "name: [small", 2, "invalid YAML"),
        ("name: small", "name: small\n\t", 2, "invalid YAML"),
        ("name: small", "name: !!python/name:os.system x", 1, "invalid YAML"),
        ("name: small", "name: &a [*a]", 1, "an alias must not contain itself"),
        ("  node1: {memory: 1GiB}\n", "", 4, "nodes must be a mapping"),
        ("  node1: {memory: 1GiB}\n", "  {}\n", 4, "there are 0 nodes: a lab needs 1 to 64"),
    ],
)
def test_invalid_topology_is_rejected_with_line_and_hint(
    old: str, new: str, line: int, fragment: str
) -> None:
    assert old in SMALL

    with pytest.raises(TopologyError) as refused:
        parse_topology(SMALL.replace(old, new, 1), "small.yaml")

    message = str(refused.value)
    assert message.startswith(f"small.yaml, line {line}: "), message
    assert fragment in message, message
    assert "\n" not in message


@pytest.mark.parametrize(
    ("vm", "fragment"),
    [
        ("{memory: 2GiB}", "VM 'sql01' needs 2GiB, but the largest node has 1GiB"),
        ("{memory: 0}", "invalid memory size"),
        ("{memory: 4097}", "multiple of 4096"),
        ("{memory: -1GiB}", "must not be negative"),
        ("{}", "missing key 'memory'"),
        ("{memory: 1GiB, node: node2}", "unknown node 'node2': did you mean 'node1'?"),
        ("{memory: 1GiB, workload: hotpsot}", "unknown workload 'hotpsot': choose one of idle"),
        ('{memory: 1GiB, workload: "sweep:set=1GiB"}', "does not fit in 1GiB, of which the guest"),
        ("{memory: 1GiB, fill: pi}", "should be 'random', 'files', 'text' or 'zero'"),
    ],
)
def test_invalid_vm_is_rejected_with_its_line(vm: str, fragment: str) -> None:
    with pytest.raises(TopologyError) as refused:
        parse_topology(f"{SMALL}vms:\n  sql01: {vm}\n", "small.yaml")

    assert str(refused.value).startswith("small.yaml, line 7: ")
    assert fragment in str(refused.value)


def test_vms_that_one_node_cannot_hold_together_are_refused() -> None:
    vms = "vms:\n  a: {memory: 768MiB, node: node1}\n  b: {memory: 512MiB, node: node1}\n"
    with pytest.raises(
        TopologyError, match=r"line 8: the VMs of node 'node1', .*'b', need 1280MiB"
    ):
        parse_topology(SMALL + vms)


def test_yaml_alias_bomb_is_rejected() -> None:
    bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
    for level in range(1, 12):
        bomb += f"a{level}: &a{level} [{', '.join([f'*a{level - 1}'] * 10)}]\n"
    with pytest.raises(TopologyError, match="use fewer aliases"):
        parse_topology(bomb)


@pytest.mark.parametrize("text", ["", "just words", "- a\n- b\n", "---\na: 1\n---\nb: 2\n", "\0"])
def test_non_mapping_document_is_rejected_with_a_one_line_error(text: str) -> None:
    with pytest.raises(TopologyError, match=r"^topology, line \d+: [^\n]+$"):
        parse_topology(text)


def test_of_several_mistakes_the_first_in_the_file_is_named() -> None:
    with pytest.raises(TopologyError, match="line 3: unknown key 'gatway'"):
        parse_topology(SMALL.replace("/24}", "/24, gatway: yes}").replace("1GiB", "0"))


def test_builtin_topologies_have_the_expected_names_and_nodes() -> None:
    assert builtin_names() == (
        *("demo", "four-adapters", "four-nodes", "linux", "one-wire", "sample", "san-four-nodes"),
        *("san-two-nodes", "sixteen-nodes", "stretched", "two-nodes", "two-nodes-witness"),
    )
    assert all(builtin(name).name == name for name in builtin_names())
    demo = builtin("demo")
    assert list(demo.nodes) == ["node1", "node2", "node3", "node4"]
    by_metric = sorted(demo.networks, key=demo.metrics().__getitem__)
    assert by_metric == ["csv", "migration", "management"]
    assert len(builtin("two-nodes").nodes) == 2


def test_example_topology_for_ci_has_a_witness_so_that_either_node_can_fail() -> None:
    topology = load_topology(ROOT / "docs/examples/ci/lab.yaml")
    assert (len(topology.nodes), topology.quorum.witness.share) == (2, "quorum1")


@pytest.mark.parametrize("text", [WHOLE, SMALL, *map(builtin_text, builtin_names())])
def test_a_topology_survives_being_written_and_read(text: str) -> None:
    topology = parse_topology(text)
    assert parse_topology(dump_topology(topology)) == topology


def test_a_topology_is_found_by_file_or_by_builtin_name(tmp_path: Path) -> None:
    path = tmp_path / "mine.yaml"
    path.write_text(SMALL)

    assert find_topology(str(path)).name == "small"
    assert find_topology("demo").name == "demo"
    with pytest.raises(TopologyError, match=r"cannot read the topology .*No such file"):
        find_topology(str(tmp_path / "none.yaml"))
    with pytest.raises(TopologyError, match="a file or one of demo, four-adapters"):
        find_topology("dmeo")


def test_policy_files_are_resolved_relative_to_the_topology(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("")
    path = tmp_path / "mine.yaml"
    path.write_text(f"{SMALL}\npolicies: [mine.py]\n")

    assert load_topology(path).policies == (str(tmp_path / "mine.py"),)

    path.write_text(f"{SMALL}\npolicies: [mine.py, gone.py]\n")
    with pytest.raises(TopologyError, match=r"policies: file not found: .*gone\.py"):
        load_topology(path)


def test_a_file_that_is_not_text_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "noise.yaml"
    path.write_bytes(b"\xff\xfe\x00")
    with pytest.raises(TopologyError, match="not UTF-8 text"):
        load_topology(path)


def test_with_name_accepts_valid_and_rejects_invalid_names() -> None:
    assert builtin("demo").with_name("demo-2").name == "demo-2"
    with pytest.raises(TopologyError, match="invalid name"):
        builtin("demo").with_name("../demo")


def test_a_lab_larger_than_the_machine_is_refused() -> None:
    topology = parse_topology(WHOLE)
    assert check_machine(topology, 2**32) is None
    assert "make the VM smaller" in (check_machine(topology, 2**29) or "")
    assert check_machine(topology, 2**31) is None, "a node may be larger than the machine"
    second = parse_topology(f"{WHOLE}  web01: {{memory: 1GiB, node: node2}}\n")
    assert "the VMs need 2GiB in total" in (check_machine(second, 2**31 - 1) or "")


@pytest.mark.parametrize("setting", ["memory_in_use: 4MiB", "fill: zero", "guest: linux"])
def test_only_memory_in_use_must_fit_the_machine(setting) -> None:
    topology = parse_topology(f"{WHOLE}  web01: {{memory: 4GiB, node: node2, {setting}}}\n")
    assert check_machine(topology, 2**31) is None


def test_the_schema_is_plain_json_that_refuses_unknown_keys() -> None:
    schema = json.loads(json.dumps(topology_schema()))

    assert schema["required"] == ["name", "networks", "nodes"]
    assert schema["additionalProperties"] is False
    assert all(part["additionalProperties"] is False for part in schema["$defs"].values())


def test_misspelt_required_key_is_named():
    text = "name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {b: }\nvms: {c: {memroy: 8MiB}}"

    with pytest.raises(TopologyError, match=r"unknown key 'memroy'.*'memory'"):
        parse_topology(text)
