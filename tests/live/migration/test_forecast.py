"""Sampling a writing guest, and comparing its migration with the forecast."""

from collections.abc import Iterator

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.live.cli import Cli

MB, MIB = 1_000_000, 2**20
TOPOLOGY = """\
name: forecast
timing: {delay: 200ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes: {node1: {memory: 512MiB}, node2: {memory: 512MiB}}
vms:
  sql01: {memory: 96MiB, node: node1, workload: 'uniform:rate=20MB/s,set=32MiB'}
  wave01: {memory: 16MiB, node: node2, workload: 'wave:rate=10MB/s'}
"""
MEMORY = 96 * MIB


@pytest.fixture(scope="module")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    cli = Cli(tmp_path_factory.mktemp("forecast"), TOPOLOGY)
    cli.data("up", str(cli.topology), apart=True)
    yield cli
    cli.data("down", "--yes", apart=True)


def test_estimate_reports_dirty_rate_and_transfer_bounds(cli: Cli) -> None:
    prediction = cli.data(
        "estimate", "sql01", "--to", "node2", "--rate", "118MB/s", "--policy", "2008r2"
    )

    assert (prediction["source"], prediction["target"]) == ("node1", "node2")
    tenth = min(prediction["curve"], key=lambda point: abs(point["seconds"] - 0.1))
    # 20 MB/s, less where the machine is busy with other things.
    assert 0.2 * MB < tenth["bytes"] < 4 * MB
    sizes = [point["bytes"] for point in prediction["curve"]]
    assert sizes[-1] > sizes[0]
    (policy,) = prediction["policies"]
    assert MEMORY <= policy["wire_bytes"]["likely"] < 2 * MEMORY
    assert policy["total_s"]["likely"] > MEMORY / (125 * MB)
    for name in ("rounds", "wire_bytes", "total_s", "blackout_s"):
        figure = policy[name]
        assert figure["least"] <= figure["likely"] <= figure["most"] <= figure["limit"]


def test_wave_guest_is_sampled_cheaply_for_all_policies(cli: Cli) -> None:
    prediction = cli.data("estimate", "wave01", "--window", "300ms")

    assert len(prediction["policies"]) > 1
    assert prediction["cost_s"] < 1.0


def test_migration_record_has_predicted_and_actual_values(cli: Cli) -> None:
    record = cli.data("migrate", "sql01", "--to", "node2", "--rate", "118MB/s", "--verify", "full")

    assert record["verified"] is True, "whoever watched took no page from the migration"
    prediction, explained = record["predicted"], record["explained"]
    assert prediction["policy"] == "2008r2"
    assert record["wire_bytes"] <= prediction["bounds"]["wire_bytes"][2]
    assert prediction["wire_bytes"] == pytest.approx(record["wire_bytes"], rel=0.4)
    assert explained["message"]
    assert explained["goodput_ratio"] > 0.2


def test_drain_result_includes_its_forecast(cli: Cli) -> None:
    prediction = cli.data("drain", "node2", "--estimate")
    assert sorted(prediction["order"]) == ["sql01", "wave01"]
    assert prediction["total_s"]["likely"] > 0

    drained = cli.data("drain", "node2")

    assert sorted(drained["moved"]) == ["sql01", "wave01"]
    assert drained["predicted"]["order"] == prediction["order"]
    assert drained["took_s"] > 0
    cli.data("resume", "node2")


def test_estimate_is_refused_for_an_offline_vm(cli: Cli) -> None:
    cli.data("vm", "stop", "wave01")

    code, _, err = cli.call("estimate", "wave01")

    assert code == EXIT_FAILED
    assert "is Offline, so it has no writes" in err
    assert code != EXIT_OK
