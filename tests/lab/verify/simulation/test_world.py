"""Virtual time, seeded randomness, clock drift, and a network with loss, cuts and resets."""

from typing import Any

import pytest

from lab.verify.simulation.net import Link, LinkEnd, Network, NetworkNoise
from lab.verify.simulation.world import Clock, World


def test_events_run_in_time_order_then_insertion_order() -> None:
    world, calls = World(1), list[str]()
    world.after(2.0, calls.append, "late")
    world.after(1.0, calls.append, "first")
    world.after(1.0, calls.append, "second")

    world.run(5.0)

    assert calls == ["first", "second", "late"]
    assert world.now == 5.0


def test_events_after_the_run_deadline_stay_queued() -> None:
    world, calls = World(1), list[str]()
    world.after(2.0, calls.append, "later")

    world.run(1.0)
    assert calls == []

    world.run(3.0)
    assert calls == ["later"]


def test_the_checker_is_called_after_every_event() -> None:
    world, seen = World(1), list[float]()
    world.after_event = lambda: seen.append(world.now)
    world.after(1.0, lambda: None)
    world.after(2.0, lambda: None)

    world.run(3.0)

    assert seen == [1.0, 2.0]


def test_random_streams_are_independent() -> None:
    first, other = World(5), World(5)
    first.stream("network").random()

    assert first.stream("store").random() == other.stream("store").random()


@pytest.mark.parametrize("rate", [0.996, 1.0, 1.004])
def test_drifting_clock_converts_to_and_from_world_time(rate: float) -> None:
    world = World(1)
    clock = Clock(world, rate, 1234.5)
    world.run(100.0)

    assert clock.to_world_time(clock.now) == pytest.approx(100.0)
    assert clock.now == pytest.approx(1234.5 + rate * 100.0)


class Pair:
    """A link between `a` and `b`, and the messages that each end received."""

    def __init__(self) -> None:
        self.world = World(1)
        self.net = Network(self.world, NetworkNoise(timeout_s=5.0))
        self.received: dict[str, list[Any]] = {"a": [], "b": []}
        self.ends = {
            name: LinkEnd(name, self.received[name].append, self.received[name].append)
            for name in "ab"
        }
        self.link = Link(self.net, "lan", self.ends["a"], self.ends["b"])

    def send(self, *text: str) -> None:
        for word in text:
            self.link.send(self.ends["a"], word)


def test_a_link_keeps_the_order() -> None:
    pair = Pair()
    words = [str(number) for number in range(20)]
    pair.send(*words)

    pair.world.run(1.0)

    assert pair.received["b"] == words


def test_messages_sent_during_a_short_cut_arrive_in_order_after_healing() -> None:
    pair = Pair()
    pair.net.cut(("lan", "a", "b"))
    pair.send("one", "two")
    pair.world.run(2.0)
    assert pair.received["b"] == []

    pair.net.heal(("lan", "a", "b"))
    pair.world.run(3.0)

    assert pair.received == {"a": [], "b": ["one", "two"]}


def test_long_cut_times_out_the_sender_first() -> None:
    pair = Pair()
    pair.net.cut(("lan", "a", "b"))
    pair.send("lost")

    pair.world.run(7.0)
    assert pair.received == {"a": ["timed out waiting for an acknowledgement"], "b": []}

    pair.world.run(12.0)
    assert pair.received["b"] == ["timed out waiting for data"]


def test_unrelated_heals_do_not_multiply_retries_of_a_blocked_link() -> None:
    """Healing another path must not double the link's pending retries."""
    pair = Pair()
    others = [("lan", "c", str(number)) for number in range(60)]
    for way in (("lan", "a", "b"), ("lan", "b", "a"), *others):
        pair.net.cut(way)
    pair.send("one")
    pair.link.send(pair.ends["b"], "two")
    pair.world.run(1.0)

    for way in (*others, ("lan", "a", "b"), ("lan", "b", "a")):
        pair.net.heal(way)
    pair.world.run(2.0)

    assert pair.received == {"a": ["two"], "b": ["one"]}


def test_close_is_delivered_after_pending_messages() -> None:
    pair = Pair()
    pair.send("last words")
    pair.link.close(pair.ends["a"], "done")

    pair.world.run(1.0)

    assert pair.received["b"] == ["last words", "done"]


def test_sending_to_a_closed_end_causes_a_reset() -> None:
    pair = Pair()
    pair.net.cut(("lan", "b", "a"))
    pair.link.close(pair.ends["b"], "killed")  # nobody hears of it
    pair.send("are you there?")
    pair.world.run(1.0)
    assert pair.received["a"] == []

    pair.net.heal(("lan", "b", "a"))
    pair.world.run(2.0)

    assert pair.received["a"] == ["killed"]


def test_cuts_nest_and_count_dropped_messages() -> None:
    world = World(1)
    net, received, way = Network(world), list[Any](), ("lan", "a", "b")
    net.listen("b", lambda _, message: received.append(message))
    net.cut(way)
    net.cut(way)
    net.heal(way)
    net.send("lan", "a", "b", "lost")
    world.run(1.0)
    assert (received, net.lost[way]) == ([], 1)

    net.heal(way)
    net.send("lan", "a", "b", "heard")
    world.run(2.0)

    assert received == ["heard"]


def test_datagram_loss_and_duplication_follow_the_noise_settings() -> None:
    world = World(1)
    net, received = Network(world, NetworkNoise(loss=0.2, duplicates=0.3)), list[Any]()
    net.listen("b", lambda _, message: received.append(message))
    for number in range(1000):
        net.send("lan", "a", "b", number)
    world.run(10.0)

    assert 750 < len(set(received)) < 850
    assert 250 < len(received) - len(set(received)) < 350
