"""Which frames a link fault meets in the VM switch, and when they arrive."""

import struct
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from lab.net.fabric.cuts import Cut, VmCut
from lab.net.vmswitch.faults import CLIENTS, FrameFaults, Station, Transit
from lab.net.vmswitch.forwarding import ARP, BROADCAST, IPV4, concerns, transport_ports

A = Station("10.0.1.254", "node1")
B = Station("10.0.1.253", "node2")
C = Station("10.0.1.252", "node3")
BESIDE_A = Station("10.0.1.251", "node1")
NODE = Cut(host="node1", network="lan")
NODES = replace(NODE, peer="node2")
VM = VmCut(host=A.address, vm="a", identity="a/1")
VMS = replace(VM, peer=B.address, peer_vm="b", peer_identity="b/1")
FRAME = (bytes(12) + IPV4 + struct.pack(">B8xB10xHH", 0x45, 6, 40000, 2380)).ljust(1000, b"\0")


class Wire:
    def __init__(self, *cuts):
        self.faults = FrameFaults()
        self.faults.set_cuts(cuts, 0.0)
        self.now = 0.0
        self.arrived_s = {}
        self._count = 0

    def send(self, sender=A, receiver=B, network="lan", **fields):
        number = self._count
        self._count += 1
        transit = Transit(
            frame=FRAME,
            sender=sender,
            receiver=receiver,
            arrive=lambda: self.arrived_s.update({number: self.now}),
            network=network,
            tunnel_network="lan",
            **fields,
        )
        self.faults.send(transit, self.now)

    def finish(self):
        """Return the times of arrival."""
        while (due_s := self.faults.due_s()) is not None:
            self.now = due_s
            self.faults.advance(due_s)
        return list(self.arrived_s.values())


@pytest.mark.parametrize(
    ("cut", "sender", "receiver", "is_dropped"),
    [
        (NODES, A, B, True),
        (NODES, B, A, True),
        (NODES, A, C, False),
        (NODES, A, replace(B, node="node3"), False),
        (replace(NODES, direction="out"), A, B, True),
        (replace(NODES, direction="out"), B, A, False),
        (replace(NODES, network="csv"), A, B, False),
        (replace(NODES, kind="client"), A, B, True),
        (replace(NODES, kind="heartbeat"), A, B, False),
        (NODE, A, C, True),
        (NODE, A, BESIDE_A, False),
        (NODE, A, CLIENTS, True),
        (NODE, CLIENTS, A, True),
        (NODE, CLIENTS, B, False),
        (NODES, CLIENTS, A, False),
        (replace(NODE, direction="out"), CLIENTS, A, False),
        (replace(NODE, delay_s=1), CLIENTS, A, False),
        (VMS, replace(A, identity="a/1"), replace(B, identity="b/1"), True),
        (VMS, replace(A, identity="a/2"), B, False),
        (VMS, A, replace(B, identity="b/2"), False),
        (VMS, A, B, True),
        (VMS, A, replace(B, node="node1"), True),
        (VMS, BESIDE_A, B, False),
        (VMS, CLIENTS, A, False),
        (replace(VMS, direction="in"), A, B, False),
        (replace(VMS, direction="in"), B, A, True),
        (replace(VMS, port=2380), A, B, True),
        (replace(VMS, port=40000), A, B, True),
        (replace(VMS, port=2379), A, B, False),
        (VM, CLIENTS, A, True),
        (VM, A, CLIENTS, True),
        (VM, B, C, False),
    ],
)
def test_cut_drops_only_the_frames_that_it_matches(cut, sender, receiver, is_dropped):
    wire = Wire(cut)

    wire.send(sender, receiver)

    assert wire.finish() == ([] if is_dropped else [0])
    assert wire.faults.hits == ({cut} if is_dropped else set())


@pytest.mark.parametrize("cut", [NODES, VMS])
def test_rate_and_delay_agree_with_arithmetic(cut):
    wire = Wire(replace(cut, rate_bytes_per_s=100_000), replace(cut, delay_s=0.2))

    for _ in range(3):
        wire.send()

    assert wire.finish() == pytest.approx([0.21, 0.22, 0.23])


def test_peers_share_the_rate_of_a_vm_but_directions_do_not():
    wire = Wire(replace(VM, rate_bytes_per_s=100_000))

    wire.send(A, B)
    wire.send(A, C)
    wire.send(B, A)

    assert wire.finish() == pytest.approx([0.01, 0.01, 0.02])


@pytest.mark.parametrize(("network", "added_s"), [("lan", 0), ("csv", 0.2)])
def test_delay_of_a_whole_link_is_added_only_where_the_tunnel_lacks_it(network, added_s):
    wire = Wire(replace(NODE, network=network, delay_s=0.2))

    wire.send(network=network)

    assert wire.finish() == [added_s]


@pytest.mark.parametrize("cut", [NODE, NODES, VMS])
def test_loss_drops_its_fraction_once(cut):
    wire = Wire(replace(cut, share=0.2), replace(VM, delay_s=0.1))

    for _ in range(2000):
        wire.send()

    assert len(wire.finish()) == pytest.approx(1600, abs=60)


def test_loss_that_dropped_nothing_has_no_evidence():
    wire = Wire(replace(VMS, share=1e-9))

    wire.send()

    assert not wire.faults.hits


def test_stray_broadcast_is_dropped_but_is_no_evidence():
    wire = Wire(VMS)

    wire.send(is_evidence=False)

    assert not wire.finish()
    assert not wire.faults.hits


def test_repeated_fault_does_not_inherit_evidence():
    wire = Wire(VMS)
    wire.send()

    wire.faults.set_cuts([VMS], 0.0)

    assert not wire.faults.hits


def test_healing_releases_held_frames_at_once_and_in_order():
    wire = Wire(replace(VMS, rate_bytes_per_s=1000), replace(VMS, delay_s=5))
    for _ in range(4):
        wire.send()

    wire.faults.set_cuts([], 2.5)

    assert list(wire.arrived_s) == [0, 1, 2, 3]


@pytest.mark.parametrize(("added", "arrivals_s"), [(VMS, []), (replace(VMS, peer=C.address), [5])])
def test_delayed_frame_meets_a_new_cut_and_is_not_hurried_by_another(added, arrivals_s):
    delay = replace(VMS, delay_s=5)
    wire = Wire(delay)
    wire.send()

    wire.faults.set_cuts([delay, added], 1.0)

    assert wire.finish() == arrivals_s


def test_arp_request_concerns_only_the_address_that_it_asks_for():
    request = BROADCAST + bytes(6) + ARP + bytes(24) + IPv4Address(B.address).packed

    assert concerns(request, [IPv4Address(B.address)])
    assert not concerns(request, [IPv4Address(C.address)])


def test_truncated_frame_has_no_ports():
    assert {transport_ports(FRAME[:length]) for length in range(38)} == {()}
