from dataclasses import dataclass, replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.net.links.impairment import Impairment
from lab.net.links.link import Delivery, Link
from lab.net.links.queues import Packet, Share
from lab.topology.networks import TrafficClass

HEARTBEAT, CSV, MIGRATION = (
    TrafficClass.HEARTBEAT,
    TrafficClass.CSV,
    TrafficClass.MIGRATION,
)
KINDS = (HEARTBEAT, CSV, MIGRATION)
MANY = 4000


@dataclass(frozen=True, slots=True)
class Sent:
    at_s: float
    size_bytes: int
    kind: TrafficClass


def play(
    link: Link, sent: list[Sent], until_s: float = 1e9, stream: bool = False
) -> list[Delivery]:
    """Offer each packet at its send time, and collect deliveries as they fall due."""
    arrived: list[Delivery] = []
    for number, packet in enumerate(sent):
        arrived += link.deliver(packet.at_s - 1e-12) if packet.at_s else []
        flow = ("flow", packet.kind) if stream else None
        link.offer(Packet(number, packet.size_bytes, packet.kind, flow, stream), packet.at_s)
    while (due_s := link.due_s()) is not None and due_s <= until_s:
        arrived += link.deliver(due_s)
    return arrived


def steady(
    count: int, every_s: float, size_bytes: int = 1000, kind: TrafficClass = CSV
) -> list[Sent]:
    return [Sent(number * every_s, size_bytes, kind) for number in range(count)]


def slow_model(
    sent: list[Sent], rate: int, delay_s: float, priorities: dict[TrafficClass, int]
) -> list[tuple[float, int]]:
    """Reference model: an idle link sends the oldest packet of the highest priority."""
    waiting = list(enumerate(sent))
    free_at_s, arrivals = 0.0, []
    while waiting:
        start_s = max(free_at_s, min(queued.at_s for _, queued in waiting))
        there = [(number, queued) for number, queued in waiting if queued.at_s <= start_s]
        number, packet = min(there, key=lambda each: (-priorities[each[1].kind], each[0]))
        waiting.remove((number, packet))
        free_at_s = start_s + (packet.size_bytes / rate if rate else 0.0)
        arrivals.append((free_at_s + delay_s, number))
    return arrivals


moments = st.lists(
    st.builds(
        Sent, st.integers(0, 40).map(lambda n: n / 8), st.integers(1, 9000), st.sampled_from(KINDS)
    ),
    max_size=30,
).map(lambda sent: sorted(sent, key=lambda queued: queued.at_s))


@given(
    moments,
    st.sampled_from([0, 1000, 8192, 10**6]),
    st.sampled_from([0.0, 0.125, 1.5]),
    st.permutations([1, 4, 7]),
)
def test_priority_link_matches_the_reference_model(
    sent: list[Sent], rate: int, delay_s: float, ranks: list[int]
) -> None:
    priorities = dict(zip(KINDS, ranks, strict=True))
    link = Link(
        Impairment(rate_bytes_per_s=rate, delay_s=delay_s),
        {kind: Share(priority=rank) for kind, rank in priorities.items()},
        backlog_bytes=10**9,
    )
    arrived = play(link, sent)
    expected = slow_model(sent, rate, delay_s, priorities)

    assert [delivery.packet.payload for delivery in arrived] == [number for _, number in expected]
    assert [delivery.at_s for delivery in arrived] == pytest.approx([at_s for at_s, _ in expected])


def test_deliveries_do_not_depend_on_polling_frequency() -> None:
    sent = [*steady(50, 0.001), Sent(0.05, 500, HEARTBEAT)]
    shares = {HEARTBEAT: Share(priority=7)}
    often, once = (Link(Impairment(200_000, 0.01), shares, "seed") for _ in range(2))
    for number, packet in enumerate(sent):
        once.offer(Packet(number, packet.size_bytes, packet.kind), packet.at_s)
    assert once.deliver(100.0) == play(often, sent)


@settings(max_examples=25)
@given(st.integers(10**4, 10**9), st.integers(64, 9000))
def test_saturated_link_delivers_at_its_rate(rate: int, size_bytes: int) -> None:
    link = Link(Impairment(rate_bytes_per_s=rate), backlog_bytes=10**12)
    arrived = play(link, steady(200, 0.0, size_bytes))
    assert 200 * size_bytes / arrived[-1].at_s == pytest.approx(rate, rel=0.001)


@pytest.mark.parametrize("share", [0.001, 0.01, 0.1, 0.5])
@pytest.mark.parametrize("chance", ["loss", "duplicate", "reorder", "corrupt"])
def test_random_impairments_occur_at_their_configured_probability(
    chance: str, share: float
) -> None:
    impairment = replace(Impairment(delay_s=0.001), **{chance: share})  # type: ignore[arg-type]
    link = Link(impairment, seed="law", backlog_bytes=10**9)
    play(link, steady(MANY, 0.01))
    of_csv = link.counters[CSV]
    seen = {
        "loss": of_csv.lost,
        "duplicate": of_csv.duplicated,
        "reorder": of_csv.reordered,
        "corrupt": of_csv.corrupted,
    }
    # Five standard deviations of the binomial law, and at least one packet.
    around = max(5 * (MANY * share * (1 - share)) ** 0.5, 1)
    assert abs(seen.pop(chance) - MANY * share) <= around
    assert set(seen.values()) == {0}


def test_jitter_stays_within_its_bounds_and_leaves_the_mean_alone() -> None:
    link = Link(Impairment(delay_s=0.02, jitter_s=0.005), seed="law")
    sent = steady(MANY, 0.011)
    took = [delivery.at_s - sent[delivery.packet.payload].at_s for delivery in play(link, sent)]

    assert min(took) >= 0.015 - 1e-9
    assert max(took) <= 0.025 + 1e-9
    assert sum(took) / MANY == pytest.approx(0.02, abs=0.0005)


def test_lost_packets_do_not_depend_on_other_impairments() -> None:
    def lost(impairment: Impairment) -> set[int]:
        arrived = play(Link(impairment, seed="same", backlog_bytes=10**9), steady(1000, 0.01))
        return set(range(1000)) - {delivery.packet.payload for delivery in arrived}

    alone = lost(Impairment(loss=0.1))
    assert 50 < len(alone) < 160
    for others in (
        Impairment(loss=0.1, delay_s=0.5, jitter_s=0.2),
        Impairment(loss=0.1, rate_bytes_per_s=10**5),
        Impairment(loss=0.1, delay_s=0.1, reorder=0.3, duplicate=0.2, corrupt=0.5),
    ):
        assert lost(others) == alone


def test_deliveries_are_determined_by_the_seed() -> None:
    def once(seed: str) -> list[Delivery]:
        rough = Impairment(10**6, 0.01, 0.005, 0.1, 0.1, 0.1, 0.1)
        return play(Link(rough, seed=seed), steady(500, 0.001))

    assert once("a") == once("a")
    assert once("a") != once("b")


def test_jitter_keeps_the_order_and_reorder_does_not() -> None:
    def order(impairment: Impairment) -> list[int]:
        return [delivery.packet.payload for delivery in play(Link(impairment), steady(500, 0.001))]

    assert order(Impairment(delay_s=0.05, jitter_s=0.05)) == list(range(500))
    mixed = order(Impairment(delay_s=0.05, reorder=0.1))
    assert mixed != list(range(500))
    assert sorted(mixed) == list(range(500))


def test_a_flipped_bit_lies_within_its_packet() -> None:
    arrived = play(Link(Impairment(corrupt=1.0)), steady(300, 0.01, 3))
    assert {delivery.flipped_bit for delivery in arrived} == set(range(24))


def test_oversized_packets_are_dropped() -> None:
    link = Link(Impairment(largest_bytes=1000))
    sent = [Sent(0.0, size, CSV) for size in (999, 1000, 1001, 1500)]
    assert [delivery.packet.size_bytes for delivery in play(link, sent)] == [999, 1000]
    assert link.counters[CSV].too_large == 2


def test_link_drops_packets_after_its_byte_limit_until_reconfigured() -> None:
    link = Link(Impairment(limit_bytes=2500))
    assert len(play(link, steady(5, 0.001))) == 2
    assert link.counters[CSV].beyond_limit == 3
    link.impair(Impairment(), 1.0)
    link.offer(Packet("after", 1000, CSV), 1.0)
    assert [delivery.packet.payload for delivery in link.deliver(1.0)] == ["after"]


def test_cut_drops_new_and_in_flight_datagrams() -> None:
    link = Link(Impairment(delay_s=1.0))
    link.offer(Packet("before", 100, CSV), 0.0)
    assert link.deliver(0.5) == []
    link.impair(Impairment(delay_s=1.0, cut=True), 0.5)
    link.offer(Packet("in it", 100, CSV), 0.6)
    assert link.deliver(2.0) == []
    link.impair(Impairment(delay_s=1.0), 2.0)
    link.offer(Packet("after", 100, CSV), 2.0)
    assert [delivery.packet.payload for delivery in link.deliver(9.0)] == ["after"]
    assert link.counters[CSV].cut == 2


def test_one_class_is_cut_while_the_others_go_on() -> None:
    link = Link()
    link.impair(Impairment(cut=True), 0.0, MIGRATION)
    sent = [Sent(0.1, 100, kind) for kind in KINDS]
    assert {delivery.packet.kind for delivery in play(link, sent)} == {HEARTBEAT, CSV}
    link.heal(1.0, MIGRATION)
    link.offer(Packet("again", 100, MIGRATION), 1.0)
    assert link.deliver(1.0)


@given(st.lists(st.tuples(st.integers(1, 20), st.booleans()), max_size=12), st.integers(0, 9))
def test_stream_is_delivered_once_and_in_order_under_any_impairment(
    steps: list[tuple[int, bool]], seed: int
) -> None:
    rough = Impairment(5 * 10**5, 0.02, 0.01, 0.3, 0.3, 0.3)
    link = Link(rough, seed=str(seed))
    now, number, arrived = 0.0, 0, []
    for many, is_cut in [*steps, (1, False)]:
        link.impair(Impairment(5 * 10**5, 0.02, 0.01, 0.3, 0.3, 0.3, cut=is_cut), now)
        for _ in range(many):
            now += 0.005
            arrived += link.deliver(now)
            link.offer(Packet(number, 1000, CSV, "one", is_stream=True), now)
            number += 1
    arrived += link.deliver(now + 1000)

    assert [delivery.packet.payload for delivery in arrived] == list(range(number))
    assert all(not delivery.is_copy for delivery in arrived)
    assert link.room_bytes() == Link().room_bytes()


def test_full_link_blocks_streams_and_drops_datagrams() -> None:
    link = Link(Impairment(rate_bytes_per_s=1000), backlog_bytes=2500, window_bytes=5000)
    play(link, steady(5, 0.0), until_s=-1.0)
    assert link.counters[CSV].dropped == 3
    for number in range(5):
        assert link.room_bytes() == 5000 - 1000 * number
        link.offer(Packet(number, 1000, MIGRATION, "one", is_stream=True), 0.0)
    assert link.room_bytes() == 0
    link.deliver(100.0)
    assert link.room_bytes() == 5000


def test_lost_stream_packet_is_retransmitted_after_one_round_trip() -> None:
    link = Link(Impairment(delay_s=0.1, loss=0.999))
    link.offer(Packet("x", 1000, CSV, "one", is_stream=True), 0.0)
    assert link.due_s() == pytest.approx(0.3)
    assert link.deliver(0.299) == []
    assert [delivery.at_s for delivery in link.deliver(1.0)] == [pytest.approx(0.3)]
    assert link.counters[CSV].resent == 1


def test_link_counts_the_turns_for_which_priorities_compete() -> None:
    link = Link(Impairment(200_000), {HEARTBEAT: Share(priority=7)})
    link.offer(Packet("bulk", 1000), 0.0)
    link.offer(Packet("beat", 100, HEARTBEAT), 0.0)

    link.deliver(1.0)

    assert not any(counters.out_of_turn for counters in link.counters.values())
    assert link.counters[HEARTBEAT].contested == 1
