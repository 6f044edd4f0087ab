"""`hvlab topology import`, on `collected.json`: an invented cluster with realistic values."""

import json
from pathlib import Path

import pytest

from agent.storage.csvfs.layout import plan_layout
from lab.common.errors import TopologyError
from lab.topology.topology import load_topology
from lab.topology.unemulated import require_emulated
from protocol.units import MIB
from tests.live.cli import Cli
from windows.importing.cluster import import_cluster
from windows.importing.collected import ENUMS, FILE_BYTES_MAX, load_collected
from windows.importing.processors import processor_model
from windows.importing.storage import lun_bytes

SAMPLE = Path(__file__).with_name("collected.json")
SQL = "sql01.contoso.com"
GIB = 1024 * MIB


@pytest.fixture
def data():
    return json.loads(SAMPLE.read_text(encoding="utf-8"))


@pytest.fixture
def convert(tmp_path):
    """Return a function from JSON data to its topology and the lines of its report."""

    def run(data, encoding="utf-8"):
        file = tmp_path / "cluster.json"
        file.write_text(json.dumps(data), encoding=encoding)
        _, topology, report = import_cluster(load_collected(file), "cluster.json")
        return topology, report.lines()

    return run


def test_nodes_networks_and_quorum_are_carried_over(convert, data):
    topology, _ = convert(data)

    first, second = (dict(topology.nodes[name]) for name in ("HV-A", "HV-B"))
    assert (topology.name, topology.personality) == ("PROD-CL01", "2019")
    assert (first["memory"], first["migrations_max"]) == (274766274560, 4)
    assert first["migration_networks"] == "192.0.2.11/32=10"
    assert (second["personality"], second["weight"]) == ("2022", 0)
    assert (second["processor"], second["switch_types"]) == ("Xeon E5-2600", {"Test": "Private"})
    assert topology.properties == {
        "OfflineVmsHoldMemory": 0,
        "ClusterLogSize": 1536,
        "LowerQuorumPriorityNodeID": 2,
        "ResiliencyDefaultPeriod": 60,
    }
    assert (topology.quorum.mode, topology.clocks.threshold) == ("NodeAndDiskMajority", 20)
    (migration,) = (topology.networks[key] for key in topology.migration_networks.order)
    assert (migration.display_name, migration.metric) == ("Live Migration (10 Gbit-s)", 30240)
    assert topology.migration_networks.exclude == ("iSCSI",)
    assert topology.networks_of_san == tuple(topology.networks)
    assert (topology.condition.paused, first["processor"]) == (("HV-B",), "Xeon Gold 6100")


def test_vms_keep_their_sizes_and_placement_rules(convert, data):
    topology, _ = convert(data)

    vm, old = topology.vms[SQL], topology.vms["Büro (alt) #1"]
    assert (vm.memory, vm.node, vm.volume) == (64 * GIB, "HV-A", "Daten-Sud")
    assert [(disk.size, disk.kind, disk.volume) for disk in vm.disks] == [
        (127 * GIB, "fixed", None),
        (2040 * GIB, "dynamic", "Other"),
    ]
    assert vm.group == {
        "Priority": 3000,
        "AutoFailbackType": 1,
        "PreferredOwners": ["HV-A"],
        "AntiAffinityClassNames": ["SQL"],
    }
    assert "PossibleOwners" not in vm.resource
    assert vm.configuration == {"PossibleOwners": ["HV-A"]}
    assert list(topology.isos[vm.iso]) == ["HV-A"]
    assert topology.group_sets["Databases"].groups == (SQL,)
    assert (old.start, old.ha, old.local, old.node) == (False, False, True, "HV-B")


@pytest.mark.parametrize(
    ("subject", "word"),
    [
        ("Files", "FileServer"),
        ("SAN", "unknown"),
        ("node HV_A", "renamed to HV-A"),
        ("network Live Migration", "198.18.0.0/24"),
        ("VM Büro (alt) #1", "Saved"),
        ("VM Büro (alt) #1", "checkpoints"),
        (f"VM {SQL}", "2040GiB"),
        ("set Databases", "Files"),
    ],
)
def test_each_difference_is_listed(convert, data, subject, word):
    assert any(line.startswith(subject) and word in line for line in convert(data)[1])


def test_values_that_are_not_emulated_are_listed_and_the_limit_is_carried_over(convert, data):
    data["Properties"]["CrossSubnetThreshold"] = 77
    data["VMs"][0]["Settings"] = {"ProcessorMaximum": 40, "ProcessorReserve": 10}

    topology, lines = convert(data)

    require_emulated(topology, "loopback")
    assert 40 in [vm.processor_limit for vm in topology.vms.values()]
    assert any("CrossSubnetThreshold 77" in line for line in lines)
    assert any("ProcessorReserve 10" in line for line in lines)


def _rewritten(value, change, key=""):
    if isinstance(value, dict):
        value = {name: _rewritten(child, change, name) for name, child in value.items()}
    elif isinstance(value, list):
        value = [_rewritten(child, change) for child in value]
    return change(key, value)


def _as_number(key, value):
    tables = [ENUMS.get(key, {})]
    if key == "State":
        tables = [ENUMS[name] for name in ("NodeState", "VMState", "ResourceState")]
    return next((n for table in tables for n, word in table.items() if word == value), value)


@pytest.mark.parametrize(
    "change",
    [
        _as_number,
        lambda _, value: str(value) if type(value) is int else value,
        lambda _, value: value[0] if isinstance(value, list) and len(value) == 1 else value,
        lambda _, value: None if value == [] else value,
        lambda _, value: (
            {"value": value, "Count": len(value)} if isinstance(value, list) else value
        ),
    ],
    ids=[
        "enums as numbers",
        "numbers as text",
        "single objects",
        "null for empty",
        "wrapped arrays",
    ],
)
def test_windows_powershell_forms_give_the_same_result(convert, data, change):
    assert convert(_rewritten(data, change)) == convert(data)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_encodings_give_the_same_result(convert, data, encoding):
    assert convert(data, encoding) == convert(data)


@pytest.mark.parametrize(
    "day",
    [
        "/Date(1741089600000)/",
        {"value": "/Date(1741089600000)/", "DisplayHint": 2, "DateTime": "Dienstag, 4. März"},
        "2025-03-04T12:00:00.1234567+01:00",
    ],
)
def test_dates_are_read_in_each_form(tmp_path, data, day):
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps(data | {"CollectedOn": day}))

    assert str(load_collected(file).collected_on) == "2025-03-04"


def test_unknown_fields_and_later_properties_are_listed_and_skipped(convert, data):
    expected, _ = convert(data)
    data["Site"] = data["VMs"][1]["Disks"][0]["Qos"] = data["VMs"][1]["Group"]["Colour"] = 1
    data["VMs"][1]["Settings"] |= {"Shielded": True, "MemoryBuffer": [5]}
    data["Properties"] |= {"Foo": 1, "MaximumParallelMigrations": 8}

    topology, lines = convert(data)

    assert topology.model_copy(update={"not_carried_over": expected.not_carried_over}) == expected
    for word in ("Site", "VMs.Disks.Qos", "Colour", "Shielded", "MemoryBuffer", "Foo", "2022"):
        assert any(word in line for line in lines), word


def test_any_vm_names_become_valid_and_distinct_and_stay_text(convert, data):
    names = ["no", "NO", "HV-B", "all", "Cluster Group", "x", "Configuration x", "007", "../a"]
    names += ["数据库" * 40, "數據庫" * 40, "🙂", "a\nb: [\x1b[2J", "-", "a" * 100, "a" * 101]
    data["VMs"] = [{**data["VMs"][0], "Name": name} for name in names]
    data["Name"] = "x\nwinrm: true"

    topology, lines = convert(data)

    assert len(topology.vms) == len(names)
    assert {"no", "NO-2", "007", "x", "Configuration x-2"} < topology.vms.keys()
    assert not topology.winrm
    assert all(line.isprintable() for line in lines)


def test_vms_that_are_off_stay_on_a_node_that_could_not_run_them(convert, data):
    off = {**data["VMs"][0], "Node": "HV_A", "State": "Off"}
    data["VMs"][1]["MemoryStartup"] = 200 * GIB
    data["VMs"][:1] = [{**off, "Name": name, "MemoryStartup": 100 * GIB} for name in "ab"]

    topology, _ = convert(data)

    assert [vm.node for vm in topology.vms.values()] == ["HV-A"] * 3


@pytest.mark.parametrize(
    ("key", "changes", "word"),
    [
        ("Volumes", {"Size": "big"}, "'big'"),
        ("Isos", {"Path": ""}, "Path"),
        ("VMs", {"MemoryStartup": 0}, "MemoryStartup"),
        ("VMs", {"MemoryStartup": 900 * GIB}, "largest node"),
        ("VMs", {"Adapters": {"AccessVlanId": 9999}}, "vlan_id"),
    ],
)
def test_invalid_item_is_listed_and_the_rest_is_imported(convert, data, key, changes, word):
    data[key].append({**data[key][-1], "Name": "bad", **changes})

    topology, _ = convert(data)

    (entry,) = (entry for entry in topology.not_carried_over if entry.unknown == "everything")
    assert len(topology.vms) == 2
    assert word in entry.message


def test_large_cluster_with_an_iso_on_a_shared_volume_is_imported_whole(convert, data):
    iso = r"C:\ClusterStorage\v1\setup.iso"
    data["Volumes"] += [{"Name": f"v{number}", "Size": GIB} for number in range(70)]
    data["Isos"][0]["Path"] = data["VMs"][1]["Isos"] = iso
    data["VMs"][1]["Settings"] |= {"ProcessorCount": 128, "MemoryMaximum": 12 << 40}

    topology, _ = convert(data)

    vm = dict(topology.vms[SQL])
    assert (vm["iso"], vm["processor_count"], vm["memory_maximum"]) == (iso, 128, 12 << 40)
    assert len(topology.san.luns) == 73


def test_volume_is_enlarged_to_hold_the_memory_of_its_running_vms(convert, data):
    data["Volumes"][0]["Size"] = 64 * MIB

    topology, lines = convert(data)

    assert topology.san.luns[0].size > topology.vms[SQL].memory
    assert any("enlarged" in line for line in lines)


def test_volume_too_large_for_a_file_is_cut(convert, data):
    data["Volumes"][0]["Size"] = 64 << 40

    topology, lines = convert(data)

    assert max(lun.size for lun in topology.san.luns) < 16 << 40
    assert any(line.startswith("volume Daten-Sud") for line in lines)


def test_nodes_in_different_subnets_are_put_on_one_network(convert, data):
    for network, node in zip(data["Networks"], ["HV_A", "HV-B"], strict=False):
        network["Nodes"] = [node]

    topology, lines = convert(data)

    assert "Network-1" in topology.networks_of("HV-B")
    assert any("does not route" in line for line in lines)


RULE = {"Name": "apart", "RuleType": 4}


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"AffinityRules": RULE}, "affinity rule requires personality 2022"),
        ({"Version": 2}, "format version 2"),
        ({"Format": "other"}, "not a collected cluster"),
        ({"Nodes": []}, "Nodes: .*at least 1"),
        ({"Networks": {"Name": "a", "Role": 1, "Metric": "big"}}, r"Networks\[0\].Metric: .*'big'"),
        ({"Deep": json.loads("[" * 40 + "]" * 40)}, "32 levels"),
    ],
)
def test_unusable_file_is_refused_with_its_cause(convert, data, changes, problem):
    with pytest.raises(TopologyError, match=problem):
        convert(data | changes)


def test_file_over_the_size_limit_is_refused(tmp_path):
    with (tmp_path / "big.json").open("wb") as file:
        file.truncate(FILE_BYTES_MAX + 1)

    with pytest.raises(TopologyError, match="64MiB"):
        load_collected(tmp_path / "big.json")


@pytest.mark.parametrize(
    ("name", "model", "is_guess"),
    [
        ("Intel(R) Xeon(R) CPU           X5650  @ 2.67GHz", "Xeon 5600", False),
        ("Intel(R) Xeon(R) CPU E5-2680 v2 @ 2.80GHz", "Xeon E5-2600 v2", False),
        ("Intel(R) Xeon(R) CPU E5-2680 v4 @ 2.40GHz", "Xeon E5-2600 v4", False),
        ("INTEL(R) XEON(R) SILVER 4314", "Xeon Gold 6300", False),
        ("Intel(R) Xeon(R) 6740E", "Xeon Gold 6400", True),
        ("Intel Xeon E5-2600", "Xeon E5-2600", False),
        ("AMD Opteron(tm) Processor 6174", "Opteron 6100", False),
        ("AMD EPYC 7302 16-Core Processor", "EPYC 7002", False),
        ("AMD Ryzen 9 5950X", "EPYC 9005", True),
    ],
)
def test_processor_gets_its_model_or_its_makers_newest(name, model, is_guess):
    assert processor_model(name) == (model, is_guess)


@pytest.mark.parametrize("size", [64 * MIB, 700 * MIB + 4096, 4096 * GIB])
def test_lun_leaves_exactly_the_volumes_size_for_files(size):
    assert plan_layout(lun_bytes(size) // 4096, bytes(16), "", 0).data.blocks * 4096 == size


def test_command_writes_the_topology_and_replaces_a_file_only_with_force(tmp_path):
    cli, output = Cli(tmp_path, ""), tmp_path / "prod.yaml"
    command = ("topology", "import", str(SAMPLE), "--output", str(output))

    result = cli.data(*command)
    code, _, error = cli.call(*command)

    assert (result["vms"], len(load_topology(output).vms)) == (2, 2)
    assert {"message": "renamed to HV-A", "subjects": ["node HV_A"]} in result["differences"]
    assert code == 2
    assert "--force" in error
    assert cli.call(*command, "--force")[0] == 0
    assert cli.call(*command[:3])[1] == output.read_text(encoding="utf-8")
    assert "\nstrict: true\n" in cli.call(*command[:3], "--strict")[1]
