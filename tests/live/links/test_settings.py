"""Each link setting has its effect on every fabric that the table says applies it.

The bounds hold on a busy machine too, which can only lower a rate and lengthen a delay.
"""

import math
import socket
import time
from functools import partial

import pytest
from pyroute2 import IPRoute

from lab.common.errors import NotEmulated
from lab.faults.wires.probing import Endpoint
from lab.process.namespaces import run_in_namespace
from lab.topology.fabric_support import SETTINGS, Applied
from tests.live.links.fabrics import FABRICS
from tests.live.links.matrix import fault_on_n1
from tests.live.links.traffic import Flow, run_traffic
from tests.live.wires import needs_rights
from tests.support.fabric_settings import EXAMPLES, cells

IP_MTU = 14
TO_N2 = Flow("migration")
TO_N3 = Flow("migration", "n1", "n3")
FROM_N2 = Flow("migration", "n2", "n1")


def mbit(wire, flows):
    began_s = time.monotonic()
    traffic = run_traffic(wire, flows, 0.5, warm_up_s=0, grace_s=0)
    return traffic.received_bytes.total() * 8e-6 / (time.monotonic() - began_s)


def beats(wire):
    return run_traffic(wire, [], 0.5, warm_up_s=0, grace_s=0.5)


def mtu_of(wire, node):
    with wire.bind(node, socket.SOCK_DGRAM, 0) as sock:
        sock.connect((wire.addresses["n3"], 9))
        return sock.getsockopt(socket.IPPROTO_IP, IP_MTU)


def lost_fraction(wire):
    """ARP is lost too, and is repeated only after a second. Until then no heartbeat arrives."""
    assert any(beats(wire).beat_delays_s for _ in range(20))
    sent = lost = 0
    while sent < 80:
        traffic = beats(wire)
        sent += traffic.beats_sent
        lost += traffic.beats_lost
    return lost / sent


MEASUREMENTS = {
    "rate": (lambda wire: mbit(wire, [TO_N2]), 0, 10.5),
    "extreme-rate": (lambda wire: mbit(wire, [TO_N2]), 0, 40_000),
    "classes": (lambda wire: mbit(wire, [TO_N2]), 0, 10.5),
    "loss": (lost_fraction, 0, 1),
    "delay": (lambda wire: min(beats(wire).beat_delays_s), 0.0299, math.inf),
    "jitter": (lambda wire: max(beats(wire).beat_delays_s), 0.045, math.inf),
    "duplex": (lambda wire: mbit(wire, [TO_N2, FROM_N2]), 0, 10.5),
    "wan": (lambda wire: mbit(wire, [TO_N2, TO_N3]), 0, 10.5),
    "mtu": (lambda wire: mtu_of(wire, "n2") - mtu_of(wire, "n1"), 7499, 7501),
}
"""For each of the `EXAMPLES`, a quantity and the bounds that it lies between."""

LINK_CELLS = [
    cell
    for cell in cells(Applied, lambda fabric: () if fabric == "loopback" else needs_rights)
    if SETTINGS[cell.values[0]].is_of_links
]


@pytest.mark.slow
@pytest.mark.parametrize(("setting", "fabric"), LINK_CELLS)
def test_fabric_applies_the_setting(setting, fabric):
    measure, low, high = MEASUREMENTS[setting]

    with FABRICS[fabric](**{"network": {}, **EXAMPLES[setting]}) as wire:
        assert low < measure(wire) < high


@needs_rights
def test_network_gives_its_mtu_to_a_nic():
    with FABRICS["netns"]({"mtu": 9000}) as wire:
        assert mtu_of(wire, "n1") == 9000


@needs_rights
def test_container_is_delayed_until_the_fault_is_healed():
    with FABRICS["compose"]({}) as wire:
        wire.set_faults((fault_on_n1(delay_s=0.2),))
        assert min(run_traffic(wire, [], 0.1, warm_up_s=0, grace_s=1).beat_delays_s) >= 0.2

        wire.set_faults(())
        assert min(beats(wire).beat_delays_s) < 0.2


@needs_rights
@pytest.mark.parametrize("direction", ["out", "in"])
def test_container_delays_the_tunnels_of_its_vms(direction):
    """The node n3 stands in for the VM switch, which has the first free address."""
    switch = "10.0.1.5"
    with FABRICS["compose"]({"gateway": True}) as wire:
        run_in_namespace(wire.namespaces["n3"], partial(add_address, switch))
        wire.set_faults((fault_on_n1(delay_s=0.2, direction=direction),))
        at_switch = Endpoint(switch, switch, wire.namespaces["n3"])
        with (
            wire.bind("n1", socket.SOCK_DGRAM, 0) as node,
            at_switch.socket(socket.SOCK_DGRAM) as other,
        ):
            sender, receiver = (node, other) if direction == "out" else (other, node)
            began_s = time.monotonic()
            sender.sendto(b"x", receiver.getsockname())

            assert receiver.recv(1) == b"x"
            assert time.monotonic() - began_s >= 0.2


@needs_rights
def test_container_names_the_modules_if_its_kernel_refuses_a_link():
    """A kernel that has all modules refuses too if another qdisc is in the way."""
    with FABRICS["compose"]({}) as wire:
        run_in_namespace(wire.namespaces["n1"], occupy_ingress)

        with pytest.raises(NotEmulated, match="act_mirred"):
            wire.set_faults((fault_on_n1(delay_s=0.2),))


def occupy_ingress():
    with IPRoute() as kernel:
        (index,) = kernel.link_lookup(ifname="lan")
        kernel.tc("add", "clsact", index)


def add_address(address):
    with IPRoute() as kernel:
        (index,) = kernel.link_lookup(ifname="lan")
        kernel.addr("add", index=index, address=address, prefixlen=24)
