"""Replaying and recording traces, on real processes."""

import asyncio
import shutil
from collections.abc import Iterator

import pytest

from cli.errors import EXIT_FAILED, EXIT_USAGE
from lab.common.polling import until
from protocol.traces.io.files import load_trace
from tests.live.cli import Cli
from tests.support.needs import POST_COPY_IF_POSSIBLE
from tests.support.protocol.traces_files import FIXTURE

TOPOLOGY = """\
name: traces
timing: {delay: 400ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}, node3: {memory: 256MiB}}
coordinator: {networks: [management]}
san: {luns: [{name: data1, size: 128MiB, use: volume}]}
vms:
  app: {memory: 16MiB, node: node1, workload: 'trace:a, b.json,speed=10'}
"""


@pytest.fixture(scope="module")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    cli = Cli(tmp_path_factory.mktemp("traces"), TOPOLOGY)
    shutil.copy(FIXTURE, cli.topology.with_name("a, b.json"))
    cli.data("up", str(cli.topology), apart=True)
    yield cli
    cli.data("down", "--yes", apart=True)


def wait_for_steps(cli, steps, not_on=""):
    async def probe():
        row = await asyncio.to_thread(cli.data, "vm", "show", "app")
        is_online = row["state"] == "Online" and row["node"] != not_on
        return row if is_online and row["steps"] > steps else None

    return asyncio.run(until("the replay did not advance", probe, 60))


def pages_written(file):
    return {page for first, end in load_trace(str(file)).written for page in range(first, end)}


@pytest.mark.parametrize("policy", ["2008r2", POST_COPY_IF_POSSIBLE])
def test_replay_migrates_with_only_its_pages_and_continues(cli, policy):
    before = wait_for_steps(cli, 1000)

    record = cli.data("migrate", "app", "--verify", "full", "--policy", policy)

    assert record["verified"] is True
    assert record["wire_bytes"] < 12 << 20
    after = wait_for_steps(cli, before["steps"], before["node"])
    assert after["workload"] == f"trace:{cli.topology.parent}/a, b.json,speed=10"


def test_recording_of_a_replay_writes_only_the_pages_of_its_trace(cli, tmp_path):
    wait_for_steps(cli, 0)
    file = tmp_path / "again.json.gz"

    row = cli.data("trace", "record", "app", str(file), "--duration", "1s", "--interval", "20ms")

    assert row["reason"] == ""
    assert row["duration_s"] >= 1
    assert pages_written(FIXTURE) | {0} >= pages_written(file) > {0}


@pytest.mark.parametrize("option", [("--interval", "1ms"), ("--duration", "soon")])
def test_recording_with_an_invalid_time_is_refused(cli, tmp_path, option):
    code, _, err = cli.call("trace", "record", "app", str(tmp_path / "a.json"), *option)

    assert code == EXIT_USAGE
    assert option[0][2:] in err
    assert list(tmp_path.iterdir()) == []


def test_migration_is_aborted_if_the_target_cannot_read_the_trace(cli):
    before, file = wait_for_steps(cli, 0), cli.topology.with_name("a, b.json")
    file.unlink()

    code, out, err = cli.call("migrate", "app", "--json")
    shutil.copy(FIXTURE, file)

    assert code == EXIT_FAILED
    assert "Cannot read the trace" in out + err
    assert wait_for_steps(cli, before["steps"])["node"] == before["node"]


def test_saved_replay_continues(cli):
    before = wait_for_steps(cli, 10_000)
    cli.data("vm", "save", "app")
    cli.data("vm", "start", "app")

    assert wait_for_steps(cli, 0)["steps"] >= before["steps"]


@pytest.mark.parametrize(("file", "named"), [(FIXTURE, "4MiB"), ("missing.json", "missing.json")])
def test_vm_is_refused_if_its_trace_is_missing_or_does_not_fit(cli, file, named):
    code, _, err = cli.call("vm", "create", "x", "--memory", "1MiB", "--workload", f"trace:{file}")

    assert code == EXIT_USAGE
    assert named in err


def test_import_keeps_an_existing_file_unless_forced(cli, tmp_path):
    table, file = tmp_path / "a.csv", tmp_path / "a.json"
    table.write_text("time;page\n0;1\n0,5;2\n", "utf-16")
    file.write_text("mine")

    assert cli.call("trace", "import", str(table), str(file))[0] == EXIT_USAGE
    assert file.read_text() == "mine"
    imported = cli.data("trace", "import", str(table), str(file), "--force")
    assert (imported["duration_s"], imported["written_bytes"]) == (0.51, 8192)
    assert cli.data("trace", "show", str(file)) == imported


def test_replay_boots_again_after_a_failover(cli):
    node = wait_for_steps(cli, 0)["node"]
    cli.data("fault", "kill", node)

    assert wait_for_steps(cli, 1000, not_on=node)["dirty_bytes_per_s"] > 0
