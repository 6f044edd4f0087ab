import pytest

from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.fabric.shaping import (
    BURST_S_MAX,
    ETHERTYPE_ARP,
    PACKET_MAX,
    RATE_MAX,
    TCP,
    UDP,
    Match,
    Shape,
    ShapedClass,
    ports_of,
    shape,
)
from lab.topology.fabric_support import KERNEL_RATE_MIN
from lab.topology.networks import MTU_MAX, Queue, TrafficClass

GBIT = 125_000_000
MTU = 1500


def shaped(**queues: Queue) -> Shape:
    return shape(GBIT, queues, MTU, DEFAULT_PORTS)


def leaf(of: Shape, kind: TrafficClass) -> ShapedClass:
    transport, port = ports_of(kind, DEFAULT_PORTS)
    minor = next(m.minor for m in of.matches if (m.transport, m.port) == (transport, port))
    return next(htb_class for htb_class in of.classes if htb_class.minor == minor)


def test_link_without_classes_has_a_single_queue() -> None:
    whole = shaped()
    assert [htb_class.ceiling for htb_class in whole.classes] == [GBIT]
    assert whole.matches == ()


def test_the_highest_priority_goes_first() -> None:
    whole = shaped(heartbeat=Queue(priority=7), migration=Queue(priority=1))
    assert leaf(whole, TrafficClass.HEARTBEAT).prio == 0
    assert leaf(whole, TrafficClass.MIGRATION).prio == 6
    assert leaf(whole, TrafficClass.CSV).prio == 7


def test_class_minimum_and_maximum_become_guaranteed_rate_and_ceiling() -> None:
    whole = shaped(migration=Queue.model_validate({"minimum": "250Mbit/s", "maximum": "500Mbit/s"}))
    htb_class = leaf(whole, TrafficClass.MIGRATION)
    assert (htb_class.guaranteed_rate, htb_class.ceiling) == (GBIT // 4, GBIT // 2)
    assert leaf(whole, TrafficClass.CSV).ceiling == GBIT


def test_maximum_below_the_default_guarantee_lowers_the_guarantee() -> None:
    slow = Queue.model_validate({"maximum": "8kbit/s"})
    assert leaf(shaped(csv=slow), TrafficClass.CSV).guaranteed_rate == 1000


def test_burst_at_the_lowest_rate_stays_within_the_kernel_limit() -> None:
    csv = Queue.model_validate({"maximum": "8bit/s"})
    whole = shape(KERNEL_RATE_MIN, {"csv": csv}, MTU_MAX, DEFAULT_PORTS)
    assert whole.burst <= BURST_S_MAX * KERNEL_RATE_MIN
    assert all(
        htb_class.burst <= BURST_S_MAX * htb_class.guaranteed_rate for htb_class in whole.classes
    )


def test_quantum_is_proportional_to_weight_and_fits_the_largest_packet() -> None:
    whole = shaped(csv=Queue(weight=3), migration=Queue(weight=1))
    heavy, light = leaf(whole, TrafficClass.CSV), leaf(whole, TrafficClass.MIGRATION)
    assert heavy.quantum == 3 * light.quantum
    assert light.quantum >= PACKET_MAX
    assert heavy.prio == light.prio


def test_traffic_class_is_identified_by_transport_and_port() -> None:
    assert ports_of(TrafficClass.HEARTBEAT, DEFAULT_PORTS) == (UDP, 3343)
    assert ports_of(TrafficClass.MANAGEMENT, DEFAULT_PORTS) == (TCP, 3343)


def test_arp_uses_the_highest_priority_class() -> None:
    whole = shaped(heartbeat=Queue(priority=7))
    first = leaf(whole, TrafficClass.HEARTBEAT).minor
    assert Match(minor=first, ethertype=ETHERTYPE_ARP) in whole.matches


def test_slow_link_limits_packet_size_to_bound_heartbeat_delay() -> None:
    slow = shape(1_250_000, {}, MTU, DEFAULT_PORTS)
    assert slow.packet_bytes / slow.rate < 0.003
    assert shaped().packet_bytes <= PACKET_MAX


def test_slow_link_still_fits_a_jumbo_frame() -> None:
    assert shape(1000, {}, 9000, DEFAULT_PORTS).packet_bytes > 9000


def test_slow_class_on_an_unlimited_link_has_its_own_rate_and_burst():
    slow = Queue.model_validate({"maximum": "8kbit/s"})
    htb_class = leaf(shape(RATE_MAX, {"csv": slow}, MTU, DEFAULT_PORTS), TrafficClass.CSV)
    assert htb_class.ceiling == 1000
    assert htb_class.ceiling_burst <= 2 * PACKET_MAX


@pytest.mark.parametrize(("rate", "expected"), [(4500, 14_048), (100_000, 100_000), (GBIT, 0)])
def test_only_a_slow_class_has_a_queue_that_is_limited_in_bytes(rate, expected):
    queues = {"migration": Queue(maximum=f"{rate}B/s")}

    slow_class = leaf(shape(GBIT, queues, MTU, DEFAULT_PORTS), TrafficClass.MIGRATION)
    (slow_link,) = shape(rate, {}, MTU, DEFAULT_PORTS).classes

    assert slow_class.queue_bytes == expected
    assert slow_link.queue_bytes == expected
