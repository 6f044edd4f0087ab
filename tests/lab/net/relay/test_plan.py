from lab.net.fabric.layout import Ports
from lab.net.fabric.loopback import lay_out
from lab.net.relay.plan import (
    dump,
    layout_listeners,
    load,
    loopback_warnings,
    network_listeners,
    relayed_networks,
    shaped_networks,
)
from lab.topology.topology import builtin


def test_only_the_networks_on_which_something_happens_are_relayed() -> None:
    assert shaped_networks(builtin("demo")) == ()
    assert shaped_networks(builtin("one-wire")) == ("lan",)
    assert shaped_networks(builtin("stretched")) == ("management", "migration", "csv")


def test_a_wire_that_is_faster_than_the_relay_goes_direct_and_that_is_said() -> None:
    four = builtin("four-nodes")
    assert shaped_networks(four) == ("management", "csv")
    (remark,) = loopback_warnings(four)
    assert remark.startswith("migration: 10Gbit/s is above the highest rate limit")
    assert loopback_warnings(builtin("one-wire")) == ()


def test_every_host_has_doors_of_its_own_behind_which_it_listens() -> None:
    found = list(
        network_listeners("lan", {"a": "127.9.1.1", "coordinator": "127.9.1.250"}, {"a"}, Ports())
    )
    assert len({(door.address, door.port, door.is_stream) for door in found}) == len(found)
    assert {door.behind for door in found} == {"127.9.1.101", "127.9.1.200"}


def test_a_lab_with_shaped_wires_has_doors_on_those_networks_and_one_that_asks_for_it_on_all() -> (
    None
):
    demo = builtin("demo")
    assert layout_listeners(lay_out(demo, 9, Ports())) == []
    found = layout_listeners(lay_out(demo.with_relay(), 9, Ports()))
    assert {door.network for door in found} == {*demo.networks}
    assert relayed_networks(builtin("one-wire")) == ("lan",)
    assert load(dump(found)) == found
