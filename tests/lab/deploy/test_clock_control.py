"""Per-node clocks, and the drift that leases tolerate."""

from pathlib import Path

import pytest

from cli.errors import Inconclusive
from lab.common.errors import LabError, TopologyError
from lab.deploy.clock_control import clock_path, create_clock, set_rate
from lab.process.home import LabRecord, NodeRecord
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
    """Return the record of a lab whose only node has exited."""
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


def test_clock_rate_in_topology_sets_the_lease_drift_allowance() -> None:
    assert topology("{clock: 0.99}").clocks.drift_rate == CLOCK_DRIFT
    assert topology("{}").clocks.drift_rate == Timing().drift_rate


@pytest.mark.parametrize("rate", ["1.02", "0.5", "fast", "true"])
def test_topology_rejects_clock_rate_out_of_range(rate: str) -> None:
    with pytest.raises(TopologyError, match=r"0\.99 to 1\.01"):
        topology(f"{{clock: {rate}}}")


def test_set_rate_fails_for_a_node_on_the_host_clock(tmp_path: Path) -> None:
    with pytest.raises(LabError, match="host's clock"):
        set_rate(record(tmp_path), "node1", 1.01)


def test_set_rate_rejects_rate_beyond_the_lease_drift_allowance(tmp_path: Path) -> None:
    create_clock(tmp_path, "node1", 1.0)

    with pytest.raises(LabError, match=r"0\.99 to 1\.01"):
        set_rate(record(tmp_path), "node1", 1.1)


def test_set_rate_on_a_stopped_node_is_inconclusive(tmp_path: Path) -> None:
    path = create_clock(tmp_path, "node1", 1.0)

    assert path == clock_path(tmp_path, "node1")
    with pytest.raises(Inconclusive, match="is not running"):
        set_rate(record(tmp_path), "node1", 1.01)
