"""Two real nodes reach the coordinator and the witness, but not each other."""

import pytest

from tests.live.cli import Cli
from tests.support.polling import wait_for

pytestmark = pytest.mark.slow

WAIT_TIMEOUT_S = 60.0
STEPS_TO_WATCH = 50
"""About four leases of the guest's life."""

TOPOLOGY = """\
name: split
personality: 2012r2
timing: {delay: 250ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
quorum: {mode: NodeAndFileShareMajority, witness: {share: quorum1}}
vms:
  sql01: {memory: 16MiB, node: node1, workload: "sweep:rate=40KiB/s"}
  web01: {memory: 16MiB, node: node2, workload: "sweep:rate=40KiB/s"}
"""


@pytest.fixture
def cli(tmp_path):
    cli = Cli(tmp_path, TOPOLOGY)
    cli.data("up", str(cli.topology), "--relay", apart=True)
    yield cli
    cli.data("down", "--yes", apart=True)


def wait_for_list(cli, noun, holds):
    return wait_for(lambda: cli.data(noun, "list"), holds, WAIT_TIMEOUT_S)


def test_loser_of_a_split_stays_out_until_the_link_is_repaired(cli):
    cli.data("fault", "cut", "node1", "--peer", "node2")
    nodes = wait_for_list(cli, "node", lambda rows: any(row["join_reason"] for row in rows))
    winner, loser = sorted(nodes, key=lambda row: row["join_reason"])
    assert winner["name"] in loser["join_reason"]
    assert loser["join_reason"] in " ".join(cli.call("status")[1].split())

    steps = min(row["steps"] or 0 for row in cli.data("vm", "list")) + STEPS_TO_WATCH
    wait_for_list(cli, "vm", lambda rows: all((row["steps"] or 0) > steps for row in rows))
    assert cli.data("node", "show", loser["name"])["state"] == "Joining"

    cli.data("fault", "heal", "node1")
    nodes = wait_for_list(cli, "node", lambda rows: all(row["state"] == "Up" for row in rows))
    assert {row["incarnation"] for row in nodes} == {winner["incarnation"], loser["incarnation"]}
    placed = sorted((row["node"], row["epoch"]) for row in cli.data("vm", "list"))
    assert placed == [(winner["name"], 1), (winner["name"], 2)]
