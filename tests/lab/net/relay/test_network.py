import weakref

import pytest

from lab.net.fabric.cuts import Cut, spare_tunnels
from lab.net.links.impairment import Impairment
from lab.net.relay.faults import Fault, NetworkPath, dump, faults_of, load
from lab.net.relay.network import NetworkModel
from lab.topology.networks import TrafficClass
from lab.topology.topology import builtin, parse_topology


def test_between_two_sites_packets_pass_the_wans_and_within_one_they_do_not() -> None:
    wires = NetworkModel(builtin("stretched"))
    far, near = NetworkPath("csv", "node1", "node3"), NetworkPath("csv", "node1", "node2")
    assert wires.path_impairment(far, TrafficClass.CSV) == Impairment(125_000_000, 0.005, 0.0004)
    assert wires.is_clean(near, TrafficClass.CSV)
    wires.offer(far, b"content", "node3", 1.0)
    assert list(wires.deliver(1.0)) == []
    ((to, content, delivery),) = wires.deliver(2.0)
    assert (to, content) == ("node3", b"content")
    assert delivery.at_s == pytest.approx(1.005, abs=0.0005)


def test_adding_or_removing_a_fault_keeps_other_faults_on_the_path() -> None:
    wires = NetworkModel(builtin("demo"))
    way = NetworkPath("csv", "node1", "node2")
    slow = Fault("csv", "node1", "", Impairment(delay_s=1.0))
    held = Fault("csv", "", "node2", Impairment(cut=True), (TrafficClass.MIGRATION,))
    assert wires.set_faults([slow, held], 0.0) == 7
    wires.offer(way, b"pages", "held", 0.0, kind=TrafficClass.MIGRATION, is_stream=True)
    wires.offer(way, b"beat", "late", 0.0, kind=TrafficClass.HEARTBEAT)
    wires.set_faults([slow, held, Fault("csv", "node3", "", Impairment(loss=1.0))], 0.5)
    assert [to for to, _, _ in wires.deliver(0.9)] == []
    assert [(to, delivery.at_s) for to, _, delivery in wires.deliver(5.0)] == [("late", 1.0)]
    wires.set_faults([slow], 5.0)
    assert [(to, delivery.at_s) for to, _, delivery in wires.deliver(9.0)] == [("held", 6.0)]
    assert wires.set_faults([], 9.0) == 0
    assert wires.is_clean(way, TrafficClass.MIGRATION)


def test_half_duplex_applies_delay_and_loss_once():
    topology = parse_topology("""
name: half
networks: {lan: {subnet: 10.0.1.0/24, rate: 1MB/s, duplex: half, delay: 5ms, loss: 1%}}
nodes: {n1: , n2: }
""")
    path = NetworkModel(topology).path_impairment(NetworkPath("lan", "n1", "n2"), TrafficClass.CSV)
    assert path == Impairment(rate_bytes_per_s=1e6, delay_s=0.005, loss=0.01)


CSV = TrafficClass.CSV
MIGRATION = TrafficClass.MIGRATION
TO_N2 = NetworkPath("lan", "n1", "n2")
TO_N3 = NetworkPath("lan", "n1", "n3")
FROM_N2 = NetworkPath("lan", "n2", "n1")
FROM_N3 = NetworkPath("lan", "n3", "n1")


def three_nodes(settings=""):
    networks = f"networks: {{lan: {{subnet: 10.0.1.0/24, {settings}}}}}"
    return NetworkModel(parse_topology(f"name: t\n{networks}\nnodes: {{n1: , n2: , n3: }}"))


def slow_n1(rate_bytes_per_s, kinds=(), peer=""):
    limit = Impairment(rate_bytes_per_s)
    return [Fault("lan", "n1", peer, limit, kinds), Fault("lan", peer, "n1", limit, kinds)]


def send_100_kb(wires, path, now, kind=MIGRATION):
    for number in range(100):
        wires.offer(path, bytes([number]) * 1000, path, now, kind=kind, flow=path, is_stream=True)


def last_arrivals_s(wires):
    return {path: delivery.at_s for path, _, delivery in wires.deliver(1e9)}


@pytest.mark.parametrize(
    ("settings", "faults", "paths", "expected_s"),
    [
        ("", slow_n1(1e5), (TO_N2, TO_N3), 2),
        ("", slow_n1(1e5), (FROM_N2, FROM_N3), 2),
        ("", slow_n1(1e5), (TO_N2, FROM_N3), 1),
        ("", slow_n1(1e5, (MIGRATION,)), (TO_N2, TO_N3), 2),
        ("", slow_n1(1e5, (CSV,)), (TO_N2, TO_N3), 0),
        ("", slow_n1(1e5, peer="n2") + slow_n1(1e5, peer="n3"), (TO_N2, TO_N3), 1),
        ("", [Fault("lan", "n1", "", Impairment(1e5, delay_s=1))], (TO_N2, TO_N3), 3),
        ("rate: 10Gbit/s", slow_n1(1e5), (TO_N2, TO_N3), 2),
        ("rate: 50kB/s", slow_n1(1e5), (TO_N2, TO_N3), 4),
        ("rate: 1MB/s, duplex: half", slow_n1(1e5), (TO_N2, FROM_N3), 2),
        ("rate: 100MB/s, duplex: half", slow_n1(1e5)[:1], (TO_N2, TO_N3, FROM_N3), 2),
    ],
)
def test_peers_share_the_rate_of_a_slowed_nic(settings, faults, paths, expected_s):
    wires = three_nodes(settings)
    wires.set_faults(faults, 0)
    for path in paths:
        send_100_kb(wires, path, 0)
    assert max(last_arrivals_s(wires).values()) == pytest.approx(expected_s, rel=0.02)

    wires.set_faults([], 10)
    for path in paths:
        healthy = three_nodes(settings).path_impairment(path, MIGRATION)
        assert wires.path_impairment(path, MIGRATION) == healthy


@pytest.mark.parametrize(("minimum", "left_for_csv"), [("5%", 0.5), ("20%", 0.8)])
def test_slowed_nic_keeps_priorities_and_shrinks_minimums_that_do_not_fit(minimum, left_for_csv):
    classes = f"csv: {{priority: 5}}, migration: {{minimum: {minimum}}}"
    wires = three_nodes(f"rate: 1MB/s, classes: {{{classes}}}")
    wires.set_faults(slow_n1(1e5), 0)
    send_100_kb(wires, TO_N3, 0)
    send_100_kb(wires, TO_N2, 0, CSV)
    assert last_arrivals_s(wires)[TO_N2] == pytest.approx(1 / left_for_csv, rel=0.02)


@pytest.mark.parametrize("path", [TO_N2, FROM_N2])
@pytest.mark.parametrize("faults", [slow_n1(1), slow_n1(1, (MIGRATION,)), slow_n1(1, peer="n2")])
def test_healed_link_delivers_its_backlog_at_once_and_in_order(faults, path):
    wires = three_nodes()
    wires.set_faults(faults, 0)
    send_100_kb(wires, path, 0)
    arrived = list(wires.deliver(1))
    assert sum(map(wires.packets_matching, faults)) > 0
    wires.set_faults([], 1)
    send_100_kb(wires, path, 1)
    arrived += wires.deliver(1)
    assert [content[0] for _, content, _ in arrived] == [*range(100)] * 2


@pytest.mark.parametrize("path", [TO_N2, FROM_N2])
def test_window_of_a_fast_stream_does_not_block_a_slowed_nic(path):
    wires = three_nodes("rate: 10MB/s")
    send_100_kb(wires, path, 0)
    wires.set_faults(slow_n1(1000), 0.001)
    wires.offer(path, bytes(100), "beat", 0.02, kind=TrafficClass.HEARTBEAT)
    assert last_arrivals_s(wires)["beat"] == pytest.approx(0.12, rel=0.02)


def test_cut_holds_what_waits_in_a_slowed_nic():
    wires = three_nodes()
    wires.set_faults(slow_n1(1000), 0)
    send_100_kb(wires, TO_N2, 0)
    assert list(wires.deliver(0.5)) == []
    wires.set_faults([*slow_n1(1000), Fault("lan", "n1", "", Impairment(cut=True))], 0.5)
    assert last_arrivals_s(wires) == {}


@pytest.mark.parametrize(
    ("fields", "is_spared"),
    [
        ({"host": "n1"}, True),
        ({"host": "n1", "share": 0.5}, True),
        ({"host": "n1", "delay_s": 0.1}, False),
        ({"host": "n1", "peer": "coordinator"}, False),
        ({"host": "coordinator"}, False),
    ],
)
def test_tunnel_is_spared_only_the_drops_on_the_whole_link_of_a_node(fields, is_spared):
    wires = three_nodes()
    (cut,) = spare_tunnels([Cut(network="lan", **fields)], ["n1"])
    tunnel = NetworkPath("lan", "n1", "coordinator", is_tunnel=True)

    wires.set_faults(load(dump(faults_of(cut, []))), 0.0)

    assert wires.is_clean(tunnel, TrafficClass.CLIENT) is is_spared
    assert wires.is_clean(tunnel.reverse(), TrafficClass.CLIENT) is is_spared
    assert not wires.is_clean(NetworkPath("lan", "n1", "coordinator"), TrafficClass.CLIENT)


FAST = parse_topology("""
name: fast
networks:
  lan: {subnet: 10.0.1.0/24, rate: 10Gbit/s, classes: {csv: {weight: 3}, migration: {weight: 1}}}
sites: {far: {wan: {rate: 5Gbit/s}}}
nodes: {n1: , n2: , n3: , n4: {site: far}}
""")
CHUNK = bytes(1_250_000)
"""A millisecond at 10 Gbit/s."""


def test_senders_share_a_fast_receiver_by_the_weights_of_their_classes():
    wires = NetworkModel(FAST)
    for _ in range(200):
        for sender, kind in (("n1", CSV), ("n2", TrafficClass.MIGRATION)):
            path = NetworkPath("lan", sender, "n3")
            wires.offer(path, CHUNK, sender, 0.0, kind=kind, is_stream=True)
    senders = [sender for sender, _, _ in wires.deliver(0.1)]
    assert senders.count("n1") == pytest.approx(75, abs=2)
    assert senders.count("n2") == pytest.approx(25, abs=2)


def test_fast_wan_has_its_rate():
    impairment = NetworkModel(FAST).path_impairment(NetworkPath("lan", "n1", "n4"), CSV)
    assert impairment.rate_bytes_per_s == 625_000_000


def test_fast_link_has_its_rate_again_after_a_fault():
    wires = NetworkModel(FAST)
    path = NetworkPath("lan", "n1", "n2")
    wires.set_faults([Fault("lan", "n1", "", Impairment(rate_bytes_per_s=5e8))], 0.0)
    assert wires.path_impairment(path, CSV).rate_bytes_per_s == 5e8
    wires.set_faults([], 1.0)
    assert wires.path_impairment(path, CSV).rate_bytes_per_s == 1.25e9


def test_links_keep_nothing_of_a_flow_whose_packets_have_arrived():
    class Flow:
        pass

    wires = NetworkModel(FAST)
    flow = Flow()
    wires.offer(NetworkPath("lan", "n1", "n4"), b"x", "n4", 0.0, flow=flow, is_stream=True)
    reference = weakref.ref(flow)
    del flow
    assert len(list(wires.deliver(1.0))) == 1
    assert reference() is None
