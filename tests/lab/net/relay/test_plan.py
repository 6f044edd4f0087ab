from lab.net.fabric.layout import Ports
from lab.net.loopback.fabric import lay_out
from lab.net.relay.plan import (
    dump,
    layout_listeners,
    load,
    network_listeners,
    relayed_networks,
    shaped_networks,
)
from lab.topology.topology import builtin


def test_only_impaired_networks_are_relayed() -> None:
    assert shaped_networks(builtin("demo")) == ()
    assert shaped_networks(builtin("one-wire")) == ("lan",)
    assert shaped_networks(builtin("stretched")) == ("management", "migration", "csv")


def test_fast_network_is_relayed_too() -> None:
    assert shaped_networks(builtin("four-nodes")) == ("management", "migration", "csv")


def test_every_host_has_unique_listeners_and_a_backend_address() -> None:
    listeners = list(
        network_listeners("lan", {"a": "127.9.1.1", "coordinator": "127.9.1.250"}, {"a"}, Ports())
    )
    assert len(
        {(listener.address, listener.port, listener.is_stream) for listener in listeners}
    ) == len(listeners)
    assert {listener.behind for listener in listeners} == {"127.9.1.101", "127.9.1.200"}


def test_listeners_cover_shaped_networks_or_all_if_relay_is_requested() -> None:
    demo = builtin("demo")
    assert layout_listeners(lay_out(demo, 9, Ports())) == []
    listeners = layout_listeners(lay_out(demo.with_relay(), 9, Ports()))
    assert {listener.network for listener in listeners} == {*demo.networks}
    assert relayed_networks(builtin("one-wire")) == ("lan",)
    assert load(dump(listeners)) == listeners
