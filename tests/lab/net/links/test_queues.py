import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.net.links.impairment import Impairment
from lab.net.links.link import Link
from lab.net.links.queues import Packet, Share, shares_of
from lab.topology.networks import TrafficClass
from lab.topology.topology import builtin

HEARTBEAT, CSV, MIGRATION = (
    TrafficClass.HEARTBEAT,
    TrafficClass.CSV,
    TrafficClass.MIGRATION,
)
RATE = 10**6
SIZE = 1000


def carried(
    shares: dict[TrafficClass, Share],
    seconds: int = 4,
    wanted: tuple[TrafficClass, ...] = (CSV, MIGRATION),
) -> dict[TrafficClass, float]:
    """Return bytes per second per class while each class in `wanted` saturates the link."""
    link = Link(Impairment(RATE), shares, backlog_bytes=10**12)
    for _ in range(2 * RATE * seconds // SIZE):
        for kind in wanted:
            link.offer(Packet(None, SIZE, kind), 0.0)
    link.deliver(float(seconds))
    return {kind: link.counters[kind].delivered_bytes / seconds for kind in TrafficClass}


def test_higher_priority_class_starves_the_lower_one() -> None:
    got = carried({CSV: Share(priority=5), MIGRATION: Share(priority=1)})
    assert got[CSV] == pytest.approx(RATE, rel=0.01)
    assert got[MIGRATION] == 0


def test_equal_classes_share_bandwidth_equally() -> None:
    got = carried({CSV: Share(), MIGRATION: Share()})
    assert got[CSV] == pytest.approx(got[MIGRATION], rel=0.01)


@settings(max_examples=10, deadline=None)
@given(st.integers(1, 50), st.integers(1, 50))
def test_bandwidth_is_shared_in_proportion_to_weights(weight: int, other: int) -> None:
    got = carried({CSV: Share(weight=weight), MIGRATION: Share(weight=other)}, 2)
    assert got[CSV] / RATE == pytest.approx(weight / (weight + other), abs=0.01)
    assert got[CSV] + got[MIGRATION] == pytest.approx(RATE, rel=0.01)


@settings(max_examples=10, deadline=None)
@given(st.integers(RATE // 100, RATE - 1))
def test_minimum_rate_is_guaranteed_against_higher_priority(minimum: int) -> None:
    shares = {CSV: Share(priority=7), MIGRATION: Share(minimum_bytes_per_s=minimum)}
    got = carried(shares)
    assert got[MIGRATION] == pytest.approx(minimum, rel=0.02, abs=2 * SIZE)
    assert got[CSV] + got[MIGRATION] == pytest.approx(RATE, rel=0.01)


def test_maximum_rate_caps_a_class_and_others_get_the_rest() -> None:
    shares = {MIGRATION: Share(priority=7, maximum_bytes_per_s=RATE / 4)}
    assert carried(shares, wanted=(MIGRATION,))[MIGRATION] == pytest.approx(RATE / 4, rel=0.01)
    assert carried(shares)[CSV] == pytest.approx(RATE * 3 / 4, rel=0.01)


def test_heartbeat_waits_for_at_most_one_packet_on_a_saturated_link() -> None:
    shares = {HEARTBEAT: Share(priority=7), MIGRATION: Share(priority=1)}
    link = Link(Impairment(RATE), shares, backlog_bytes=10**12)
    for _ in range(3000):
        link.offer(Packet(None, 9000, MIGRATION), 0.0)
    waited = []
    for number in range(1, 100):
        sent_s = number * 0.0531
        link.deliver(sent_s)
        link.offer(Packet(sent_s, 200, HEARTBEAT), sent_s)
        arrived = link.deliver(sent_s + 0.02)
        waited += [
            delivery.at_s - sent_s for delivery in arrived if delivery.packet.kind is HEARTBEAT
        ]
    assert len(waited) == 99
    assert max(waited) <= (9000 + 200) / RATE + 1e-9


def test_idle_class_accumulates_no_credit() -> None:
    link = Link(Impairment(RATE), {CSV: Share(), MIGRATION: Share()}, backlog_bytes=10**12)
    for _ in range(4000):
        link.offer(Packet(None, SIZE, CSV), 0.0)
    link.deliver(2.0)
    for _ in range(2000):
        link.offer(Packet(None, SIZE, MIGRATION), 2.0)
    link.deliver(3.0)
    assert link.counters[MIGRATION].delivered_bytes == pytest.approx(RATE / 2, rel=0.01)


def test_link_without_classes_sends_in_order_of_arrival():
    link = Link(Impairment(RATE))
    for number, kind in enumerate([MIGRATION, MIGRATION, MIGRATION, CSV, MIGRATION, HEARTBEAT]):
        link.offer(Packet(number, SIZE, kind), number * 1e-6)
    assert [delivery.packet.payload for delivery in link.deliver(1.0)] == list(range(6))


@pytest.mark.parametrize("is_stream", [True, False])
@pytest.mark.parametrize("shares", [{}, {MIGRATION: Share(priority=7)}])
def test_backlog_of_one_class_drops_nothing_of_another(shares, is_stream):
    link = Link(Impairment(RATE), shares, backlog_bytes=5 * SIZE)
    for _ in range(10):
        link.offer(Packet(None, SIZE, MIGRATION, is_stream=is_stream), 0.0)
    link.offer(Packet(None, SIZE, HEARTBEAT), 0.0)
    link.deliver(1.0)
    assert link.counters[HEARTBEAT].delivered == 1


def test_the_classes_of_a_topology_become_shares() -> None:
    network = builtin("one-wire").networks["lan"]
    shares = shares_of(network.classes, network.rate)
    assert shares[HEARTBEAT] == Share(7, 1, 250_000, 0)
    assert shares[MIGRATION].priority == 1


def test_weights_divide_what_the_minimums_leave():
    got = carried({CSV: Share(weight=3), MIGRATION: Share(minimum_bytes_per_s=RATE / 5)}, 2)
    assert got[CSV] == pytest.approx(0.8 * 0.75 * RATE, rel=0.01)


def test_class_earns_no_credit_while_a_higher_priority_sends():
    link = Link(Impairment(RATE), {HEARTBEAT: Share(priority=7)})
    for kind, at_s in ((HEARTBEAT, 0.0), (MIGRATION, 0.0), (CSV, 0.1)):
        for _ in range(100):
            link.offer(Packet(None, SIZE, kind), at_s)
    link.deliver(0.2)
    assert link.counters[CSV].delivered == pytest.approx(50, abs=2)


def test_capped_class_reaches_its_maximum_between_longer_packets():
    link = Link(Impairment(RATE), {CSV: Share(maximum_bytes_per_s=0.3 * RATE)})
    for _ in range(1000):
        link.offer(Packet(None, 500, CSV, is_stream=True), 0.0)
        link.offer(Packet(None, 9000, MIGRATION, is_stream=True), 0.0)
    link.deliver(1.0)
    assert link.counters[CSV].delivered_bytes == pytest.approx(0.3 * RATE, rel=0.02)
