"""The `hvlab` command in a subprocess, against a lab of real processes."""

import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from lab.process.procfs import is_running
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.support.pwsh import needs_pwsh

TOPOLOGY = """\
name: cli
timing: {delay: 200ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
vms:
  sql01: {memory: 64MiB, node: node1, workload: 'hotspot:rate=50MB/s,set=16MiB'}
"""


@pytest.fixture(scope="module")
def idle(tmp_path_factory: pytest.TempPathFactory) -> Cli:
    return Cli(tmp_path_factory.mktemp("idle"), TOPOLOGY)


@pytest.fixture(scope="module")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    """A lab shared by the non-destructive tests."""
    cli = Cli(tmp_path_factory.mktemp("cli"), TOPOLOGY)
    up = cli.data("up", str(cli.topology), apart=True)
    assert [node["name"] for node in up["nodes"]] == ["node1", "node2", "node3"]
    processes = cli.home.lab("cli").processes
    yield cli
    assert cli.data("down", apart=True) == {"ended": ["cli"]}
    assert not any(is_running(process) for process in processes)
    assert cli.home.labs() == ()


def test_without_a_lab_every_command_says_so_with_exit_code_3(idle: Cli) -> None:
    for args in (["status"], ["vm", "list"], ["down"], ["logs"], ["fault", "kill", "node1"]):
        code, out, err = idle.call(*args)
        assert (code, out, err) == (
            EXIT_NO_API,
            "",
            "hvlab: no lab is running: start one with hvlab up sample\n",
        )


def test_invalid_topology_starts_nothing_and_exits_with_code_2(idle: Cli) -> None:
    bad = idle.topology.with_name("bad.yaml")
    bad.write_text(TOPOLOGY.replace("nodes:", "nods:"))

    code, out, err = idle.call("up", str(bad))

    assert (code, out) == (EXIT_USAGE, "")
    assert "bad.yaml" in err
    assert err.count("\n") == 1
    assert idle.home.labs() == ()


def test_the_schema_is_json(idle: Cli) -> None:
    code, out, _ = idle.run("schema")

    assert code == EXIT_OK
    assert "nodes" in json.loads(out)["properties"]


def test_status_has_the_documented_fields(cli: Cli) -> None:
    status = cli.data("status")

    assert status["cluster"] == "cli"
    assert status["quorum"]["has_quorum"] is True
    assert {"name", "state", "votes", "vms"} <= status["nodes"][0].keys()
    assert {"name", "state", "role", "metric", "subnet"} <= status["networks"][0].keys()
    assert {"name", "state", "owner", "epoch"} <= status["groups"][0].keys()
    assert cli.call("status", "--name", "cli")[0] == EXIT_OK


def test_vm_lifecycle_from_create_to_delete(cli: Cli) -> None:
    row = cli.data("vm", "create", "web01", "--memory", "16MiB", "--node", "node3")
    assert (row["state"], row["node"], row["memory_bytes"]) == ("Online", "node3", 16 * 2**20)
    assert cli.call("vm", "create", "web01", "--memory", "16MiB")[0] == EXIT_FAILED
    assert cli.call("vm", "delete", "web01")[0] == EXIT_FAILED
    assert "already" in cli.call("vm", "start", "web01")[1]
    assert cli.data("vm", "stop", "web01")["state"] == "Offline"
    assert cli.data("vm", "delete", "web01") == {"name": "web01", "deleted": True}
    assert cli.data("vm", "show", "web01", code=EXIT_FAILED)["error"]["code"] == "unknown-vm"


def test_a_migration_and_a_drain_move_a_working_vm(cli: Cli) -> None:
    node = cli.data("vm", "show", "sql01")["node"]
    other = "node2" if node == "node1" else "node1"

    record = cli.data("migrate", "sql01", "--to", other, "--verify", "full")
    assert (record["outcome"], record["verified"]) == ("completed", True)
    assert cli.data("vm", "show", "sql01")["node"] == other
    refused = cli.data("migrate", "sql01", "--to", other, code=EXIT_FAILED)
    assert refused["outcome"] == "refused"

    drained = cli.data("drain", other)
    assert (drained["moved"], drained["left"]) == (["sql01"], [])
    assert cli.data("resume", other)["resumed"] is True


@needs_pwsh
def test_powershell_commands_of_the_guide_run_as_printed(cli: Cli) -> None:
    node = cli.data("vm", "show", "sql01")["node"]
    other = "node2" if node == "node1" else "node1"

    enable = 'Get-Cluster | %{$_.EnableSharedVolumes="Enabled"}'
    assert cli.data("shell", "-Command", enable) == {"output": [], "errors": []}
    assert cli.data("cluster", "get", "EnableSharedVolumes")[0]["value"] == "Enabled"

    move = f'Get-Cluster "cli" | Move-ClusterVirtualMachineRole -Name "sql01" -Node "{other}"'
    (group,) = cli.data("shell", "-Command", move)["output"]
    assert (group["Name"], group["OwnerNode"], group["State"]) == ("sql01", other, "Online")


def test_events_json_has_one_object_per_line(cli: Cli) -> None:
    _, out, _ = cli.call("events", "--json")

    rows = [json.loads(line) for line in out.splitlines()]
    assert rows
    assert all(
        {"at", "id", "level", "node", "group", "text", "index"} <= row.keys() for row in rows
    )


def test_fault_commands_affect_the_named_process_and_logs_filter_by_it(cli: Cli) -> None:
    agent = cli.home.lab("cli").node("node3").pid

    assert cli.data("fault", "pause", "node3", "--agent-only")["pids"] == [agent]
    assert agent in cli.data("fault", "unpause", "node3")["pids"]
    assert cli.call("fault", "kill", "node9")[0] == EXIT_USAGE
    code, out, _ = cli.call("logs", "node3", "--lines", "1", "--json")
    assert code == EXIT_OK
    assert all(json.loads(line)["program"] == "node3" for line in out.splitlines())


def test_restarted_coordinator_keeps_its_state_and_raises_the_term(cli: Cli) -> None:
    before = cli.data("status")

    assert cli.data("fault", "kill", "coordinator")["target"] == "coordinator"
    assert cli.call("status")[0] == EXIT_NO_API
    cli.data("fault", "restart", "coordinator", apart=True)

    after = cli.data("status")
    assert after["cluster"] == before["cluster"]
    assert after["term"] > before["term"]


def test_an_interrupted_start_leaves_no_process(tmp_path: Path) -> None:
    cli = Cli(tmp_path, TOPOLOGY)
    with subprocess.Popen(
        cli.argv("up", str(cli.topology)),
        cwd=ROOT,
        env=cli.env,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    ) as starting:
        assert starting.stderr is not None
        assert "forming" in next(line for line in starting.stderr if "forming" in line)
        (lab,) = cli.home.labs()
        starting.send_signal(signal.SIGINT)
        stderr = starting.stderr.read()
        assert starting.wait(WITHIN_S) == EXIT_FAILED

    assert "hvlab: interrupted before completion" in stderr
    assert not any(is_running(process) for process in lab.processes)
    assert cli.home.labs() == ()
