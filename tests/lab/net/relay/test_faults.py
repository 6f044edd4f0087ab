from lab.net.fabric.cuts import Cut
from lab.net.fabric.layout import Ports
from lab.net.links.impairment import Impairment
from lab.net.relay.faults import (
    Fault,
    NetworkPath,
    classes_of,
    dump,
    faults_of,
    impairments_by_path,
    load,
)
from lab.net.relay.plan import network_listeners
from lab.topology.networks import TrafficClass

ADDRESSES = {"a": "127.9.1.1", "b": "127.9.1.2", "coordinator": "127.9.1.250"}
DOORS = list(network_listeners("lan", ADDRESSES, {"a", "b"}, Ports()))
THERE, BACK = NetworkPath("lan", "a", "b"), NetworkPath("lan", "b", "a")


def test_port_cut_selects_every_traffic_class_on_that_port() -> None:
    assert classes_of(Cut(host="a", network="lan", port=3343), DOORS) == (
        TrafficClass.HEARTBEAT,
        TrafficClass.MANAGEMENT,
    )
    nothing = Cut(host="a", network="lan", port=3343, kind="csv")
    assert classes_of(nothing, DOORS) == ()
    assert list(faults_of(nothing, DOORS)) == []


def test_cut_direction_is_relative_to_its_host() -> None:
    for way, hit in (("both", {THERE, BACK}), ("out", {THERE}), ("in", {BACK})):
        cut = Cut(host="a", network="lan", direction=way)  # type: ignore[arg-type]
        assert set(impairments_by_path(faults_of(cut, DOORS), [THERE, BACK])) == hit


def test_faults_on_a_path_combine_and_classes_inherit_the_common_ones() -> None:
    cuts = [
        Cut(host="a", network="lan", direction="out", delay_s=0.02),
        Cut(host="b", network="lan", direction="in", delay_s=0.01),
        Cut(host="a", network="lan", direction="out", share=0.1, kind="heartbeat"),
    ]
    faults = [fault for cut in cuts for fault in faults_of(cut, DOORS)]
    impairments = impairments_by_path(faults, [THERE, BACK])[THERE]
    assert impairments.all_classes == Impairment(delay_s=0.03)
    assert impairments.by_class == {TrafficClass.HEARTBEAT: Impairment(delay_s=0.03, loss=0.1)}


def test_faults_round_trip_through_serialization() -> None:
    faults = [Fault("lan", "a", "", Impairment(cut=True), (TrafficClass.CSV,))]
    assert load(dump(faults)) == faults
