"""A lab on loopback whose migration network is slow and lossy, and is cut and healed."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from lab.process.procfs import is_running
from tests.live.cli import Cli
from tests.support.polling import wait_for

pytestmark = pytest.mark.slow

RATE_BYTES_PER_S = 25_000_000
WAIT_TIMEOUT_S = 30.0
MEMORY_BYTES = 32 << 20
TOPOLOGY = """\
name: slow-wire
timing: {delay: 250ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24, rate: 200Mbit/s, delay: 2ms, loss: 0.1%}
  csv: {subnet: 10.0.3.0/24, metric: 900}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
vms: {sql01: {memory: 32MiB, node: node1}}
"""


@pytest.fixture(scope="module")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    cli = Cli(tmp_path_factory.mktemp("relay"), TOPOLOGY)
    up = cli.data("up", str(cli.topology), apart=True)
    assert up["relay"]["networks"] == ["migration"]
    lab = cli.home.lab("slow-wire")
    yield cli
    assert cli.data("down", apart=True) == {"ended": ["slow-wire"]}
    assert not any(is_running(process) for process in lab.processes)
    assert not Path(lab.state_dir).exists()


def until_state(cli: Cli, network: str, *, up: bool) -> None:
    """Wait until the network's state has propagated to the coordinator."""
    wait_for(
        lambda: cli.data("network", "show", network),
        lambda row: (row["state"] == "Up") == up,
        WAIT_TIMEOUT_S,
    )


def test_migration_follows_link_speed_and_uses_another_network_during_a_cut(
    cli: Cli,
) -> None:
    slow = cli.data("migrate", "sql01", "--to", "node2", "--verify", "full")
    assert (slow["outcome"], slow["network"], slow["verified"]) == ("completed", "migration", True)
    assert slow["total_s"] > MEMORY_BYTES / RATE_BYTES_PER_S

    cut = cli.data("fault", "cut", "node1", "--network", "migration")
    assert [row["host"] for row in cut["cuts"]] == ["node1"]
    other = cli.data("migrate", "sql01", "--to", "node1")
    assert (other["outcome"], other["network"]) == ("completed", "management")

    until_state(cli, "migration", up=False)
    assert cli.data("fault", "heal", "node1")["cuts"] == []
    until_state(cli, "migration", up=True)
    again = cli.data("migrate", "sql01", "--to", "node2")
    assert (again["outcome"], again["network"]) == ("completed", "migration")


def test_network_probe_measures_each_path_and_none_beats_its_settings(cli: Cli) -> None:
    code, out, err = cli.call("network", "probe", "--json")
    ways = json.loads(out)["paths"]
    assert [(way["sender"], way["receiver"]) for way in ways] == [
        ("node1", "node2"),
        ("node2", "node1"),
    ]
    for way in ways:
        measured = way["measured"]
        assert measured["delay_s"] > 0.002
        assert measured["rate_bytes_per_s"] < 1.05 * RATE_BYTES_PER_S
        assert way["sent_bytes"] == pytest.approx(way["received_bytes"], rel=0.05)
        if way["valid"]:
            assert way["as_set"]["delay"], measured
            assert way["as_set"]["rate"], measured
    assert code in (EXIT_OK, EXIT_FAILED, EXIT_INCONCLUSIVE), err
    assert (code == EXIT_INCONCLUSIVE) == any(not way["valid"] for way in ways)


def test_cutting_an_unrelayed_network_is_refused_with_a_hint(cli: Cli) -> None:
    code, out, err = cli.call("fault", "cut", "node1", "--network", "csv")
    assert (code, out) == (EXIT_FAILED, "")
    assert "hvlab up --relay" in err
