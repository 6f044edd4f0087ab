"""Clocks of nodes: who has one of its own, and what leases allow for then."""

from pathlib import Path

import pytest

from cli.errors import Inconclusive
from lab.deploy.clock_control import clock_path, create_clock, set_rate
from lab.errors import LabError, TopologyError
from lab.home import LabRecord, NodeRecord
from lab.process.procfs import boot_id
from lab.topology.topology import Topology, parse_topology
from lab.topology.values import CLOCK_DRIFT
from protocol.names import Timing


def topology(node: str) -> Topology:
    networks = "{lan: {subnet: 10.0.1.0/24}}"
    return parse_topology(
        f"name: lab\nnetworks: {networks}\nnodes: {{node1: {node}, node2: {{}}}}\n"
    )


def record(folder: Path) -> LabRecord:
    """A lab whose only node has ended long ago."""
    node = NodeRecord(name="node1", pid=2**22 + 1, start_time=0, addresses={}, argv=(), ready={})
    return LabRecord(
        name="lab",
        fabric="loopback",
        api="",
        state_dir=folder,
        boot_id=boot_id(),
        nodes=(node,),
        coordinators=(),
    )


def test_leases_allow_for_clocks_that_a_topology_lets_run_apart() -> None:
    assert topology("{clock: 0.99}").clocks.drift_rate == CLOCK_DRIFT
    assert topology("{}").clocks.drift_rate == Timing().drift_rate


@pytest.mark.parametrize("rate", ["1.02", "0.5", "fast", "true"])
def test_a_clock_that_is_further_off_is_a_mistake_in_the_topology(rate: str) -> None:
    with pytest.raises(TopologyError, match=r"0\.99 to 1\.01"):
        topology(f"{{clock: {rate}}}")


def test_only_a_clock_of_ones_own_can_be_turned(tmp_path: Path) -> None:
    with pytest.raises(LabError, match="host's clock"):
        set_rate(record(tmp_path), "node1", 1.01)


def test_nobody_turns_a_clock_further_than_leases_bear(tmp_path: Path) -> None:
    create_clock(tmp_path, "node1", 1.0)

    with pytest.raises(LabError, match=r"0\.99 to 1\.01"):
        set_rate(record(tmp_path), "node1", 1.1)


def test_a_clock_that_nobody_looks_at_proves_nothing(tmp_path: Path) -> None:
    path = create_clock(tmp_path, "node1", 1.0)

    assert path == clock_path(tmp_path, "node1")
    with pytest.raises(Inconclusive, match="is not running"):
        set_rate(record(tmp_path), "node1", 1.01)
