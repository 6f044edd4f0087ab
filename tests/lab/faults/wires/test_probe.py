from dataclasses import replace
from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.faults.wires.probe import select_probes
from lab.net.links.impairment import Impairment
from lab.process.home import LabRecord, NodeRecord
from lab.topology.networks import TrafficClass

TOPOLOGY = """
name: tiny
networks:
  lan: {subnet: 10.0.1.0/24}
  csv: {subnet: 10.0.2.0/24, loss: 1%}
nodes: {n1: , n2: }
"""


@pytest.fixture
def lab(tmp_path: Path) -> LabRecord:
    (tmp_path / "topology.yaml").write_text(TOPOLOGY)
    nodes = [
        NodeRecord(
            **{"name": f"n{host}", "pid": 1, "start_time": 1, "argv": (), "ready": {}},
            addresses={"lan": f"127.9.1.{host}", "csv": f"127.9.2.{host}"},
        )
        for host in (1, 2)
    ]
    return LabRecord(
        name="tiny",
        fabric="loopback",
        api="",
        state_dir=tmp_path,
        boot_id="",
        nodes=tuple(nodes),
        coordinators=(),
    )


def test_only_impaired_paths_between_nodes_are_probed_by_default(lab: LabRecord) -> None:
    probes = select_probes(lab, None, None)
    ways = [(way.network, way.sender, way.receiver) for way, _, _ in probes]
    assert ways == [("csv", "n1", "n2"), ("csv", "n2", "n1")]
    assert {probe.impairment for _, _, probe in probes} == {Impairment(loss=0.01)}


def test_named_network_is_probed_on_all_paths_with_the_named_class(
    lab: LabRecord,
) -> None:
    probes = select_probes(lab, "lan", "heartbeat")
    assert [kind for _, kind, _ in probes] == [TrafficClass.HEARTBEAT] * 2


def test_invalid_network_or_class_is_rejected_with_the_valid_ones(lab: LabRecord) -> None:
    with pytest.raises(LabError, match="lan"):
        select_probes(lab, "lam", None)
    with pytest.raises(LabError, match="heartbeat"):
        select_probes(lab, None, "heartbeats")
    with pytest.raises(LabError, match="only unclassified traffic"):
        select_probes(replace(lab, fabric="netns"), None, "heartbeat")


@pytest.mark.parametrize(
    ("settings", "rate"),
    [("rate: 10Gbit/s", 1250e6), ("rate: 1Gbit/s, classes: {migration: {maximum: 60%}}", 75e6)],
)
def test_expected_rate_is_what_the_topology_states(lab, settings, rate):
    lab.topology_path.write_text(TOPOLOGY.replace("loss: 1%", settings))
    probes = select_probes(lab, None, None)
    assert {probe.impairment.rate_bytes_per_s for _, _, probe in probes} == {rate}
