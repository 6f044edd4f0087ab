"""Pre-copy over a link with a rate and a delay, judged against arithmetic."""

import shlex

import pytest

from tests.live.cli import Cli

LINK_BYTES_PER_S = 12.5e6
ROUND_TRIP_S = 0.01
TOPOLOGY = """
name: precopy
timing: {delay: 300ms, threshold: 8}
networks:
  csv: {subnet: 10.0.1.0/24, metric: 900}
  migration: {subnet: 10.0.2.0/24, rate: 100Mbit/s, delay: 5ms}
nodes: {node1: {}, node2: {}}
vms:
  writer: {memory: 8MiB, node: node1, workload: "uniform:rate=6MB/s"}
  fast: {memory: 4MiB, node: node1, workload: "uniform:rate=30MB/s"}
  idle: {memory: 4MiB, node: node1}
"""


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    cli = Cli(tmp_path_factory.mktemp("precopy"), TOPOLOGY)
    with cli.running():
        yield cli


@pytest.fixture(scope="module")
def record(cli):
    return cli.data("migrate", "writer", "--policy", "downtime", "--verify", "full")


def test_no_round_reports_more_than_the_link_carries(record):
    """`seconds` ends at an estimate. Only the acknowledgement, `overlap_s` later, is a bound."""
    assert record["verified"]
    for round_ in record["rounds"]:
        acknowledged_s = round_["seconds"] + round_["overlap_s"]
        assert round_["wire_bytes"] / acknowledged_s <= 1.1 * LINK_BYTES_PER_S
        assert round_["round_trip_s"] >= ROUND_TRIP_S


def test_no_page_is_resent_for_having_changed_in_a_buffer(record):
    pages = sum(round_["pages"] for round_ in record["rounds"])

    assert record["wire_bytes"] <= 1.01 * pages * 4096
    assert sum(round_["resent_bytes"] for round_ in record["rounds"]) == 0


def test_auto_converge_throttles_a_guest_that_outruns_the_link(cli):
    record = cli.data("migrate", "fast", "--policy", "auto-converge:initial=0.7")

    assert max(round_["throttle"] for round_ in record["rounds"]) >= 0.7


def test_target_below_the_round_trip_is_reported_as_missed_everywhere(cli):
    code, out, _ = cli.call("migrate", "idle", "--policy", "downtime", "--downtime", "2ms")
    record = max(cli.data("migrations"), key=lambda each: each["attempt"])

    assert code == 0
    assert record["missed_downtime"]["target_s"] == 0.002
    for text in (out, cli.call("why", str(record["attempt"]))[1], cli.call("events")[1]):
        assert record["missed_downtime"]["message"] in " ".join(text.split())


def test_migration_leaves_a_cut_network_on_missed_heartbeats_and_says_so(cli):
    cli.data("vm", "create", "cut", "--memory", "8MiB", "--node", "node1")
    migrate = shlex.join(cli.argv("migrate", "cut", "--verify", "full"))

    code, out, err = cli.run(
        "fault", "arm", "cut", "node2", "--network", "migration", "--at", "S5", "--while", migrate
    )

    assert code == 0, out + err
    record = max(cli.data("migrations"), key=lambda each: each["attempt"])
    assert record["verified"]
    assert record["preferred_network"] == "migration"
    assert record["network"] == "csv"
    assert "preferred network migration" in cli.data("why", str(record["attempt"]))["message"]
    logs = "".join(path.read_text() for path in cli.home.root.rglob("*.log"))
    assert "missed its heartbeats on network migration" in logs
