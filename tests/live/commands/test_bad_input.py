"""Invalid `hvlab` arguments on a real lab give a one-line error and change nothing."""

import json
import re
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from lab.process.procfs import machine_memory_bytes
from tests.live.bad_input_lab import MACHINE_BYTES, BadInputLab, one_line_error, short

# ---- topologies

LAN = "networks:\n  lan: {subnet: 10.0.1.0/24}\n"
NODE = "nodes:\n  node1: {memory: 1GiB}\n"
HEAD = f"name: wrong\n{LAN}"


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        (
            f"{HEAD}{NODE}  node1: {{}}\n",
            "line 6: duplicate key 'node1' in nodes, first used on line 5",
        ),
        (f"{HEAD}{NODE}{NODE}", "line 6: duplicate key 'nodes' in the file, first used on line 4"),
        (f"{HEAD}{NODE}vms:\n  node1: {{memory: 1MiB}}\n", "line 7: 'node1' is already the name"),
        (f"{HEAD}nodes:\n  node1: {{memroy: 1GiB}}\n", "line 5: unknown key 'memroy' in nodes"),
        (f"{HEAD}{NODE}colour: red\n", "line 6: unknown key 'colour': expected one of name"),
        (
            f"{HEAD}  lan2: {{subnet: 10.0.2.0/24}}\nnodes:\n  node1: {{networks: [lan]}}\n",
            "line 4: network 'lan2' has no NICs: attach a node to it",
        ),
        (f"{HEAD}nodes:\n  node1: {{networks: []}}\n", "line 5: node 'node1' has no NIC"),
        (
            f"{HEAD}{NODE}vms:\n  big: {{memory: 2GiB}}\n",
            "line 7: VM 'big' needs 2GiB, but the largest node has 1GiB: make the VM smaller",
        ),
        (
            f"{HEAD}{NODE}vms:\n  a: {{memory: 0}}\n",
            "line 7: vms.a.memory: invalid memory size of 0 bytes",
        ),
        (f"{HEAD}{NODE}vms:\n  a: {{memory: -1GiB}}\n", "'-1GiB': must not be negative"),
        (
            f"{HEAD}{NODE}vms:\n  a: {{memory: 5000}}\n",
            "5000 bytes: expected a positive multiple of 4096",
        ),
        (f"{HEAD}{NODE}vms:\n  a: {{memory: 12 parsecs}}\n", "invalid size '12 parsecs': expected"),
        (
            f"{HEAD}nodes:\n  node1: {{memory: 0}}\n",
            "line 5: nodes.node1.memory: invalid memory size of 0 bytes",
        ),
        (
            f"{HEAD}{NODE}vms:\n  a: {{memory: 1MiB, workload: dance}}\n",
            "line 7: vms.a.workload: unknown workload 'dance': choose one of idle, uniform",
        ),
        (
            f"{HEAD}{NODE}vms:\n  a: {{memory: 1MiB, workload: 'sweep:set=2MiB'}}\n",
            "the working set of VM 'a' does not fit in 1MiB",
        ),
        ("name: [wrong\n", "invalid YAML"),
    ],
    ids=short,
)
def test_invalid_topology_names_its_line_and_starts_nothing(
    unchanged_lab: BadInputLab, tmp_path: Path, text: str, fragment: str
) -> None:
    path = tmp_path / "wrong.yaml"
    path.write_text(text)

    code, out, err = unchanged_lab.call("up", str(path))

    assert (code, out) == (EXIT_USAGE, "")
    assert one_line_error(err).startswith(f"hvlab: {path}, line ")
    assert fragment in err
    assert not (unchanged_lab.home.root / "failed").exists()


@pytest.mark.parametrize(
    ("nodes", "vms", "fragment"),
    [
        (
            f"{2 * MACHINE_BYTES}",
            f"vms:\n  a: {{memory: {MACHINE_BYTES + 2**30}}}\n",
            "VM 'a' needs",
        ),
        (
            f"{MACHINE_BYTES}",
            f"vms:\n  a: {{memory: {MACHINE_BYTES}}}\n  b: {{memory: 1GiB}}\n",
            "the VMs need",
        ),
    ],
    ids=short,
)
def test_a_lab_that_wants_more_memory_than_the_machine_has_is_refused(
    unchanged_lab: BadInputLab, tmp_path: Path, nodes: str, vms: str, fragment: str
) -> None:
    path = tmp_path / "large.yaml"
    path.write_text(f"{HEAD}nodes:\n  node1: {{memory: {nodes}}}\n{vms}")

    code, out, err = unchanged_lab.call("up", str(path))

    assert (code, out) == (EXIT_FAILED, "")
    assert fragment in one_line_error(err)
    assert f"but this machine has {machine_memory_bytes() // 2**20}MiB: " in err


# ---- labs


@pytest.mark.parametrize(
    ("fragments", "code", "fragment"),
    [
        (
            ["up", "{topology}", "--fabric", "netns"],
            EXIT_FAILED,
            "the fabric was loopback and is now netns",
        ),
        (
            ["up", "nowhere"],
            EXIT_USAGE,
            "unknown topology 'nowhere': expected a file or one of demo, ",
        ),
        (
            ["up", "/no/such.yaml"],
            EXIT_USAGE,
            "cannot read the topology /no/such.yaml: No such file",
        ),
        (["up", "demo", "--name", "A lab"], EXIT_USAGE, "invalid name 'A lab': use 1 to 32 of a-z"),
        (
            ["up", "demo", "--fabric", "wool"],
            EXIT_USAGE,
            "unknown fabric 'wool': choose one of loopback",
        ),
        (["down", "--name", "nolab"], EXIT_NO_API, "there is no lab 'nolab': running: bad"),
        (["down", "--name", "../bad"], EXIT_NO_API, "there is no lab '../bad': running: bad"),
        (["down", "--all", "--name", "bad"], EXIT_USAGE, "--all and --name are mutually exclusive"),
        (["status", "--name", "nolab"], EXIT_NO_API, "there is no lab 'nolab'"),
        (
            ["status", "--api", "http://127.0.0.1:1"],
            EXIT_NO_API,
            "cannot reach the API at http://127.0.0.1:1",
        ),
        (
            ["status", "--api", "ftp://127.0.0.1"],
            EXIT_NO_API,
            "invalid URL 'ftp://127.0.0.1': expected a value such as http://",
        ),
        (["status", "--api", ""], EXIT_NO_API, "invalid URL '': expected a value such as http://"),
        (
            ["fault", "kill", "node9"],
            EXIT_USAGE,
            "no node 'node9': it has node1, node2, node3, node4",
        ),
        (["fault", "pause", "sql01"], EXIT_USAGE, "use hvlab vm pause sql01"),
        (["fault", "pause", "sql02"], EXIT_USAGE, "no node 'sql02': it has node1"),
        (["fault", "restart", "node1"], EXIT_FAILED, "node1 is still running as pid"),
        (["fault", "burn", "node1"], EXIT_USAGE, "No such command 'burn'"),
        (["logs", "node9"], EXIT_USAGE, "no node 'node9'"),
        (["paint"], EXIT_USAGE, "No such command 'paint'"),
    ],
    ids=short,
)
def test_invalid_lab_commands_give_a_one_line_error(
    unchanged_lab: BadInputLab, fragments: list[str], code: int, fragment: str
) -> None:
    fragments = [word.format(topology=unchanged_lab.topology) for word in fragments]

    ended, out, err = unchanged_lab.call(*fragments)

    assert (ended, out) == (code, ""), err
    assert fragment in one_line_error(err)


# ---- VMs and migrations


@pytest.mark.parametrize(
    ("args", "code", "fragment"),
    [
        (
            ["sql01", "--memory", "16MiB"],
            EXIT_FAILED,
            "'sql01' already exists: choose another name",
        ),
        (
            ["a", "--memory", "0"],
            EXIT_USAGE,
            "cannot have 0 bytes of memory: give it at least 4096",
        ),
        (["a", "--memory", "-4096"], EXIT_USAGE, "'-4096': must not be negative"),
        (
            ["a", "--memory", "5000B"],
            EXIT_USAGE,
            "not a multiple of the page size, 4096 bytes: use 4096 or 8192",
        ),
        (
            ["a", "--memory", "12 parsecs"],
            EXIT_USAGE,
            "invalid size '12 parsecs': expected a value such as 1GiB",
        ),
        (["a", "--memory", "900TiB"], EXIT_USAGE, "No node has 900TiB of memory; the largest has"),
        (["a", "--memory", "9999999TiB"], EXIT_USAGE, "must be at most 9223372036854775807 bytes"),
        (
            ["a", "--memory", "2GiB", "--node", "node1"],
            EXIT_FAILED,
            "Node node1 has 1,008 MiB of memory free, but 2,048 MiB is needed",
        ),
        (["a", "--memory", "1MiB", "--node", "node9"], EXIT_FAILED, "no node 'node9'"),
        (
            ["a", "--memory", "1MiB", "--node", "node3"],
            EXIT_FAILED,
            "node3 is Paused and accepts no",
        ),
        (["..", "--memory", "1MiB"], EXIT_USAGE, "Invalid VM name '..': use 1 to 100 printable"),
        (["", "--memory", "1MiB"], EXIT_USAGE, "Invalid field 'name'"),
        (["a"], EXIT_USAGE, "Missing option '--memory'"),
        (
            ["a", "--memory", "1MiB", "--workload", "dance"],
            EXIT_USAGE,
            "unknown workload 'dance': choose one",
        ),
        (
            ["a", "--memory", "1MiB", "--workload", "wave:"],
            EXIT_USAGE,
            "'wave:': remove the trailing colon",
        ),
        (
            ["a", "--memory", "1MiB", "--workload", "wave:rate=fast"],
            EXIT_USAGE,
            "invalid rate 'fast'",
        ),
        (
            ["a", "--memory", "1MiB", "--workload", "wave:glow=1"],
            EXIT_USAGE,
            "invalid workload setting 'glow=1'",
        ),
        (
            ["a", "--memory", "1MiB", "--workload", "wave:set=2MiB"],
            EXIT_USAGE,
            "the set must be 0 to 1048576 bytes",
        ),
        (
            ["a", "--memory", "1MiB", "--fill", "pi"],
            EXIT_USAGE,
            "'pi' is not one of 'random', 'files'",
        ),
        (["a", "--memory", "1MiB", "--seed", "-1"], EXIT_USAGE, "Invalid field 'seed'"),
    ],
    ids=short,
)
def test_invalid_vm_create_leaves_no_vm(
    unchanged_lab: BadInputLab, args: list[str], code: int, fragment: str
) -> None:
    ended, out, err = unchanged_lab.call("vm", "create", *args)

    assert (ended, out) == (code, ""), err
    assert fragment in one_line_error(err)


def test_a_vm_for_which_the_machine_has_no_memory_left_fails_with_the_reason(
    unchanged_lab: BadInputLab,
) -> None:
    code, out, err = unchanged_lab.call(
        "vm",
        "create",
        "huge",
        "--memory",
        str(MACHINE_BYTES),
        "--node",
        "node4",
        "--json",
    )
    assert code == EXIT_FAILED, (out, err)
    assert "more memory than this machine has free" in json.loads(out)["error"]["message"]
    assert unchanged_lab.get("/vms/huge")["state"] == "Failed"
    unchanged_lab.data("vm", "stop", "huge")
    unchanged_lab.data("vm", "delete", "huge")


@pytest.mark.parametrize(
    ("args", "code", "fragment"),
    [
        (["sql01", "--to", "node1"], EXIT_FAILED, "is already on node node1: choose another node"),
        (["sql01", "--to", "node9"], EXIT_FAILED, "There is no node 'node9': specify a node"),
        (["sql01", "--to", "node3"], EXIT_FAILED, "node3 is Paused and accepts no VMs: resume it"),
        (["off01", "--to", "node1"], EXIT_FAILED, "off01 is off: start it before you migrate it"),
        (["nope", "--to", "node2"], EXIT_FAILED, "There is no VM 'nope': specify an existing VM"),
        (["sql01", "--to", "node2", "--policy", "magic"], EXIT_USAGE, "choose one of 2008r2"),
        (["sql01", "--to", "node2", "--verify", "hope"], EXIT_USAGE, "'off', 'sampled', 'full'"),
        (["sql01", "--to", ""], EXIT_USAGE, "expected the name of another node that is Up"),
        (["", "--to", "node2"], EXIT_USAGE, "invalid name '': expected 1 to 100"),
    ],
    ids=short,
)
def test_invalid_migration_is_refused_and_the_guest_stays(
    unchanged_lab: BadInputLab, args: list[str], code: int, fragment: str
) -> None:
    ended, out, err = unchanged_lab.call("migrate", *args)

    assert (ended, out) == (code, ""), err
    assert fragment in one_line_error(err)


@pytest.mark.parametrize(
    "name", ["sql01#", "sql01?x=1", "../vms/sql01", "off01/../sql01", "x" * 101]
)
def test_vm_name_with_path_syntax_resolves_to_no_other_vm(
    unchanged_lab: BadInputLab, name: str
) -> None:
    for args in (["vm", "stop"], ["vm", "delete"], ["vm", "show"], ["migrate"]):
        code, out, err = unchanged_lab.call(*args, name)

        assert (code, out) == (EXIT_USAGE if len(name) > 100 else EXIT_FAILED, "")
        assert re.search("There is no VM|invalid name", one_line_error(err))


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["vm", "show", "nope"], "There is no VM 'nope': check the name"),
        (["vm", "start", "nope"], "There is no VM 'nope'"),
        (["vm", "stop", "nope"], "There is no VM 'nope'"),
        (["vm", "delete", "nope"], "There is no VM 'nope'"),
        (["vm", "delete", "sql01"], "sql01 is not off: stop it and wait until it is Offline"),
        (["drain", "node9"], "There is no node 'node9': specify a node of this cluster"),
        (["resume", "node9"], "There is no node 'node9'"),
        (["resume", "node1"], "Node node1 is not paused: there is nothing to resume"),
    ],
    ids=short,
)
def test_operation_in_the_wrong_state_is_refused(
    unchanged_lab: BadInputLab, args: list[str], fragment: str
) -> None:
    code, out, err = unchanged_lab.call(*args)

    assert (code, out) == (EXIT_FAILED, ""), err
    assert fragment in one_line_error(err)


# ---- the cluster itself


@pytest.mark.parametrize(
    ("args", "code", "fragment"),
    [
        (
            ["cluster", "set", "SameSubnetDelay=249"],
            EXIT_USAGE,
            "SameSubnetDelay must be 250 to 2000",
        ),
        (["cluster", "set", "SameSubnetDelay=2001"], EXIT_USAGE, "must be 250 to 2000"),
        (
            ["cluster", "set", "SameSubnetDelay=500", "SameSubnetThreshold=2"],
            EXIT_USAGE,
            "be 3 to 120",
        ),
        (["cluster", "set", "SameSubnetDelay=fast"], EXIT_USAGE, "SameSubnetDelay"),
        (["cluster", "set", "SameSubnetDelya=500"], EXIT_FAILED, "SameSubnetDelay"),
        (["cluster", "set", "FixQuorum=1"], EXIT_FAILED, "FixQuorum"),
        (
            ["cluster", "set", "SameSubnetDelay"],
            EXIT_USAGE,
            "'SameSubnetDelay': expected NAME=VALUE",
        ),
        (["cluster", "get", "Nothing"], EXIT_USAGE, "unknown property 'Nothing'"),
        (
            ["quorum", "set", "NodeAndDiskMajority"],
            EXIT_USAGE,
            "needs a witness: pass --witness PATH",
        ),
        (["quorum", "set", "NodeAndFileShareMajority"], EXIT_USAGE, "needs a witness"),
        (["quorum", "set", "DiskOnly"], EXIT_USAGE, "needs a witness"),
        (["quorum", "set", "NodeMajority", "--witness", "/srv/w"], EXIT_USAGE, "takes no witness"),
        (["quorum", "set", "DiskOnly", "--witness", "w"], EXIT_FAILED, "the full path of a folder"),
        (
            ["quorum", "set", "DiskOnly", "--witness", "/ClusterStorage/Volume1/w"],
            *(EXIT_USAGE, "is on a cluster shared volume"),
        ),
        (
            ["quorum", "set", "NodeAndFileShareMajority", "--witness", "//node2/w"],
            *(EXIT_USAGE, "is on node node2 of this cluster"),
        ),
        (["quorum", "force", "node1"], EXIT_USAGE, "forcing requires confirmation: pass --confirm"),
        (
            ["quorum", "force", "node1", "--confirm", "no other node runs"],
            EXIT_FAILED,
            "already has quorum",
        ),
        (["node", "evict", "node9", "--yes"], EXIT_FAILED, "node9"),
        (["node", "evict", "node4"], EXIT_USAGE, "Pass --yes to confirm"),
        (["node", "stop", "node9"], EXIT_FAILED, "node9"),
        (["node", "weight", "node1", "2"], EXIT_USAGE, "2 is not in the range 0<=x<=1"),
        (["node", "weight", "node9", "0"], EXIT_FAILED, "node9"),
        (["node", "join", "node9"], EXIT_FAILED, "node9"),
        (["network", "set", "nope", "--metric", "5"], EXIT_FAILED, "nope"),
        (["network", "set", "migration", "--metric", "0"], EXIT_USAGE, "Invalid field 'metric'"),
        (["network", "set", "migration", "--role", "2"], EXIT_USAGE, "invalid role 2"),
        (["network", "order", "nope"], EXIT_FAILED, "nope"),
        (["group", "set", "sql01", "FailoverPeriod=1194"], EXIT_USAGE, "FailoverPeriod"),
        (["group", "set", "sql01", "Nothing=1"], EXIT_FAILED, "Nothing"),
        (["group", "set", "sql01", "PreferredOwners=node9"], EXIT_FAILED, "node9"),
        (["group", "move", "sql01", "--to", "node9"], EXIT_FAILED, "node9"),
        (["group", "move", "nope"], EXIT_FAILED, "There is no group 'nope'"),
        (["group", "fail", "nope"], EXIT_FAILED, "nope"),
        (
            ["resource", "set", "Virtual Machine sql01", "RestartAction=3"],
            EXIT_USAGE,
            "RestartAction",
        ),
        (["resource", "show", "nope"], EXIT_FAILED, "There is no resource 'nope'"),
        (["events", "--since", "yesterday"], EXIT_USAGE, "invalid time 'yesterday'"),
        (["events", "--level", "loud"], EXIT_USAGE, "invalid level 'loud'"),
    ],
    ids=short,
)
def test_invalid_cluster_commands_change_nothing(
    unchanged_lab: BadInputLab, args: list[str], code: int, fragment: str
) -> None:
    ended, out, err = unchanged_lab.call(*args)

    assert (ended, out) == (code, ""), err
    assert fragment in one_line_error(err)


# ---- last, since they hurt


def test_a_migration_to_a_node_that_is_down_is_refused(lab: BadInputLab) -> None:
    assert lab.call("fault", "kill", "node4")[0] == EXIT_OK
    lab.until_node("node4", "Down")
    before = lab.steady()

    code, out, err = lab.call("migrate", "sql01", "--to", "node4")
    assert (code, out) == (EXIT_FAILED, ""), err
    assert "node4 is Down and accepts no VMs: wait until it is Up" in one_line_error(err)
    code, out, err = lab.call("fault", "kill", "node4")
    assert (code, out) == (EXIT_FAILED, ""), err
    assert "node4 is not running: there is nothing to kill" in one_line_error(err)
    assert lab.settled(before) == before


def test_commands_exit_with_code_3_without_a_coordinator(lab: BadInputLab) -> None:
    assert lab.call("fault", "kill", "coordinator")[0] == EXIT_OK

    for args in (
        ["status"],
        ["vm", "list"],
        ["vm", "create", "a", "--memory", "1MiB"],
        ["migrate", "sql01", "--to", "node2"],
    ):
        code, out, err = lab.call(*args)
        assert (code, out) == (EXIT_NO_API, "")
        assert f"cannot reach the API at {lab.record.api}" in one_line_error(err)
