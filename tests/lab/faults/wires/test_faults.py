import json
from dataclasses import replace
from pathlib import Path

import pytest

from lab.common.errors import LabError, UnknownNode
from lab.faults.wires.faults import build_cuts, build_slowdowns, cut
from lab.net.fabric.cuts import Cut, describe_cut, with_cut
from lab.net.fabric.layout import Ports
from lab.net.loopback.fabric import lay_out
from lab.net.relay.plan import dump, layout_listeners
from lab.process.home import LabRecord, RelayRecord
from lab.topology.topology import load_topology

TOPOLOGY = """
name: tiny
networks:
  lan: {subnet: 10.0.1.0/24}
  csv: {subnet: 10.0.2.0/24}
coordinator: {networks: [lan]}
nodes: {n1: , n2: {networks: [lan]}}
"""


@pytest.fixture
def lab(tmp_path: Path) -> LabRecord:
    (tmp_path / "topology.yaml").write_text(TOPOLOGY)
    return LabRecord(
        name="tiny",
        fabric="netns",
        api="",
        state_dir=tmp_path,
        boot_id="",
        nodes=(),
        coordinators=(),
    )


def test_cut_without_a_network_covers_all_shared_networks(lab: LabRecord) -> None:
    assert [cut.network for cut in build_cuts(lab, "n1")] == ["lan", "csv"]
    assert [cut.network for cut in build_cuts(lab, "n1", peer="n2")] == ["lan"]
    assert [cut.network for cut in build_cuts(lab, "coordinator")] == ["lan"]


@pytest.mark.parametrize(
    ("fields", "fragment"),
    [
        ({"network": "cvs"}, "csv"),
        ({"kind": "heartbeats"}, "heartbeat"),
        ({"direction": "outwards"}, "out"),
        ({"peer": "n1"}, "no link to itself"),
        ({"peer": "n2", "network": "csv"}, "no matching network in common with n2"),
    ],
)
def test_invalid_cut_is_rejected_before_it_is_applied(
    lab: LabRecord, fields: dict[str, str], fragment: str
) -> None:
    with pytest.raises(LabError, match=fragment):
        build_cuts(lab, "n1", **fields)  # type: ignore[arg-type]


def test_unknown_host_error_lists_the_known_hosts(lab: LabRecord) -> None:
    with pytest.raises(UnknownNode, match="n1, n2, coordinator"):
        build_cuts(lab, "n3")


def test_cut_without_relay_or_netns_fails_with_a_hint(lab: LabRecord) -> None:
    with pytest.raises(LabError, match=r"hvlab up --relay.*--fabric netns"):
        build_cuts(replace(lab, fabric="loopback"), "n1")


@pytest.mark.live
def test_loopback_cut_requires_a_relayed_network_and_a_known_port(
    lab: LabRecord,
) -> None:
    layout = lay_out(load_topology(lab.topology_path).with_relay(), 9, Ports())
    (lab.state_dir / "relay.json").write_text(json.dumps(dump(layout_listeners(layout))))
    relay = RelayRecord(
        **{"name": "relay", "pid": 1, "start_time": 1, "addresses": {}, "argv": (), "ready": {}},
        networks=("lan",),
    )
    relayed = replace(lab, fabric="loopback", relays=(relay,))
    with pytest.raises(LabError, match=r"on csv: choose the network lan, or start .* --relay"):
        cut(relayed, build_cuts(relayed, "n1"))
    with pytest.raises(LabError, match="no program of the lab listens on port 7000"):
        cut(relayed, build_cuts(relayed, "n1", network="lan", port=7000))
    with pytest.raises(LabError, match="port 6600 for heartbeat traffic"):
        cut(relayed, build_cuts(relayed, "n1", network="lan", kind="heartbeat", port=6600))
    with pytest.raises(LabError, match="cannot reach the relay"):
        cut(relayed, build_cuts(relayed, "n1", network="lan", port=6600))
    assert not (lab.state_dir / "cuts.json").exists()


def test_netns_slowdown_rejects_a_port_without_a_traffic_class(lab: LabRecord) -> None:
    odd = build_slowdowns(lab, build_cuts(lab, "n1", port=7000), 0, 0.02)
    with pytest.raises(LabError, match="no program of the lab listens on port 7000"):
        cut(lab, odd)


def test_rate_below_the_kernel_minimum_is_rejected_with_the_minimum(lab: LabRecord) -> None:
    with pytest.raises(LabError, match="choose at least 2kbit/s"):
        build_slowdowns(lab, build_cuts(lab, "n1"), 125, 0)


def test_rate_delay_and_loss_faults_coexist(lab: LabRecord) -> None:
    relayed = replace(lab, fabric="loopback", relays=(None,))  # type: ignore[arg-type]
    where = build_cuts(relayed, "n1", network="csv", share=0.1)
    faults: tuple[Cut, ...] = ()
    for link_cut in (
        *where,
        *build_slowdowns(relayed, where, 1000, 0.02),
        *build_slowdowns(relayed, where, 2000, 0),
    ):
        faults = with_cut(faults, link_cut)
    assert [(fault.rate_bytes_per_s, fault.delay_s) for fault in faults] == [
        (0, 0),
        (0, 0.02),
        (2000, 0),
    ]


def test_describe_cut_names_hosts_network_class_and_share() -> None:
    whole = Cut(host="n1", network="csv")
    assert describe_cut(whole) == "n1 with all hosts on csv"
    part = Cut(host="n1", network="csv", peer="n2", direction="out", kind="migration", share=0.25)
    assert describe_cut(part) == "n1 to n2 on csv, class migration, 25% of packets"
