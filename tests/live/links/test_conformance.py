"""What holds for a link on every fabric, even on a busy machine. `make links` measures the rest."""

import socket
import time

import pytest

from tests.live.links.fabrics import FABRICS
from tests.live.links.matrix import fault_on_n1
from tests.live.links.traffic import Flow, run_traffic
from tests.live.wires import needs_rights

MIGRATION = Flow("migration")
CSV = Flow("csv")
CLIENT = Flow("client")
MANAGEMENT = Flow("management")
PRIORITIES = {
    "heartbeat": {"priority": 7},
    "client": {"priority": 4},
    "migration": {"priority": 1},
}


LOSS_MODELS = ["loopback", pytest.param("netns", marks=needs_rights)]
"""The relay calculates what loss does to a stream. On the other fabrics the kernel's TCP reacts."""


@pytest.fixture(scope="module", params=[*LOSS_MODELS, pytest.param("compose", marks=needs_rights)])
def open_wire(request):
    return FABRICS[request.param]


@pytest.fixture(scope="module")
def prioritised(open_wire):
    with open_wire({"rate": "10Mbit/s", "classes": PRIORITIES}) as wire:
        yield wire


@pytest.mark.parametrize("streams", [1, 8])
def test_top_class_loses_nothing_beside_a_migration(prioritised, streams):
    traffic = run_traffic(prioritised, [MIGRATION] * streams, 1, grace_s=10)
    assert traffic.beats_sent > 0
    assert traffic.beats_lost == 0

    counters = prioritised.read_counters()
    assert counters["migration"].sent_bytes > traffic.received_bytes[MIGRATION] > 0
    assert counters["heartbeat"].sent_bytes >= 50 * traffic.beats_sent
    assert counters["heartbeat"].dropped_packets == 0
    assert counters["storage"].sent_bytes == 0


def test_other_traffic_has_the_priority_of_clients(prioritised):
    traffic = run_traffic(prioritised, [MIGRATION] + [CLIENT] * 4, 1)
    assert traffic.share(CLIENT) > 0.6


def test_control_link_has_a_share_although_the_classes_omit_it(prioritised):
    traffic = run_traffic(prioritised, [MANAGEMENT] + [MIGRATION] * 4, 1.5)
    assert traffic.share(MANAGEMENT) > 0.02


@pytest.fixture
def healed_afterwards(prioritised):
    yield prioritised
    prioritised.set_faults(())


def test_peers_share_the_rate_of_a_slowed_node(healed_afterwards):
    """A busy machine can only lower the rates."""
    outbound = [MIGRATION, Flow("migration", "n1", "n3")]
    inbound = [Flow("migration", "n2", "n1"), Flow("migration", "n3", "n1")]
    healed_afterwards.set_faults((fault_on_n1(mbit=4),))
    for flows in (outbound, inbound):
        began_s = time.monotonic()
        traffic = run_traffic(healed_afterwards, flows, 1, warm_up_s=0)
        mbit = traffic.received_bytes.total() * 8e-6 / (time.monotonic() - began_s)
        assert 0 < mbit < 4.2


@pytest.mark.parametrize("cut", [fault_on_n1(kind="client"), fault_on_n1(direction="in")])
def test_stream_stalls_if_its_class_or_its_return_path_is_cut(healed_afterwards, cut):
    """Only the initial window arrives. Without the cut, 600 kB would."""
    traffic = run_traffic(healed_afterwards, [CLIENT], 0.5, warm_up_s=0, faults=(cut,))
    assert traffic.received_bytes[CLIENT] < 50_000


@needs_rights
def test_container_drops_what_it_sends_to_the_vm_switch():
    switch = ("10.0.1.5", 9)  # the first address after the nodes and the coordinator
    with (
        FABRICS["compose"]({"gateway": True}) as wire,
        wire.bind("n1", socket.SOCK_DGRAM, 0) as sock,
    ):
        wire.set_faults((fault_on_n1(direction="out"),))
        with pytest.raises(PermissionError):
            sock.sendto(b"x", switch)
        assert sock.sendto(b"x", (wire.addresses["n2"], 9)) == 1
        wire.set_faults(())
        assert sock.sendto(b"x", switch) == 1


def test_link_without_classes_is_shared_by_streams(open_wire):
    with open_wire({"rate": "20Mbit/s"}) as wire:
        traffic = run_traffic(wire, [MIGRATION] * 7 + [CSV], 1.5)
        sent_bytes = sum(counted.sent_bytes for counted in wire.read_counters().values())
    assert traffic.share(CSV) < 0.35
    assert sent_bytes > traffic.received_bytes.total()


@pytest.mark.parametrize("fabric", LOSS_MODELS)
def test_loss_slows_a_stream(fabric):
    """Mathis's formula gives 3 Mbit/s, beside a stream of 100 that has no loss."""
    lossless = Flow("migration", "n2", "n3")
    nodes = {"n1": {"networks": {"lan": {"loss": "5%"}}}}
    with FABRICS[fabric]({"rate": "100Mbit/s", "delay": "10ms"}, nodes) as wire:
        traffic = run_traffic(wire, [MIGRATION, lossless], 1.5)
    assert traffic.share(MIGRATION) < 0.25


@pytest.mark.parametrize("fabric", LOSS_MODELS)
def test_heavy_loss_all_but_stops_a_stream_on_a_lan(fabric):
    """Timeouts leave about 0.1 Mbit/s. Without them, the stream would fill the link."""
    with FABRICS[fabric]({"rate": "100Mbit/s", "loss": "20%"}) as wire:
        traffic = run_traffic(wire, [MIGRATION], 2, warm_up_s=0)
    assert traffic.received_bytes[MIGRATION] * 8e-6 / traffic.seconds < 20
