"""Rate limits, priorities, cuts and loss on links in network namespaces."""

import contextlib
import math
import socket
import statistics
import time

import pytest

from lab.faults.wires.probing import Endpoint, Probe
from lab.net.fabric.cuts import Cut, rules
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.links.impairment import Impairment
from lab.net.netns import records
from lab.net.netns.nftables import replace
from lab.net.netns.plan import port_of
from lab.net.relay.plan import PROBE_PORT
from lab.process.home import Home
from lab.topology.topology import Topology
from tests.live.wires import connected, filled, made, needs_rights, received, socket_in, wires

pytestmark = [needs_rights, pytest.mark.slow]


def test_tcp_goodput_is_the_configured_rate_minus_headers(home: Home) -> None:
    topology, wanted = wires(", rate: 200Mbit/s"), 25_000_000 * 1448 / 1514
    rates: list[float] = []
    with (
        made(topology, home) as layout,
        connected(layout, DEFAULT_PORTS.migration) as (sender, other),
    ):
        with filled(sender, other):
            received(other, 0.3)
            for _ in range(10):  # a busy machine makes it slower, and never faster
                # The wire does not make up for a stall, which so spoils its tenth and no other.
                rates.append(statistics.median(received(other, 0.1) for _ in range(9)))
                if rates[-1] > 0.95 * wanted:
                    break
    assert max(rates) == pytest.approx(wanted, rel=0.05), rates


def test_probe_between_namespaces_measures_the_configured_rate(home: Home) -> None:
    with made(wires(", rate: 200Mbit/s"), home) as layout:
        addresses = {node: layout.nodes[node]["wire"] for node in ("n1", "n2")}
        ends = [Endpoint(at, at, layout.namespaces[node]) for node, at in addresses.items()]
        measured = Probe(*ends, PROBE_PORT, Impairment(25_000_000)).measure()
    assert measured.heard == measured.sent
    assert measured.rate_bytes_per_s is not None
    # A busy machine is slower, and no machine is faster than the wire.
    assert 10_000_000 < measured.rate_bytes_per_s < 26_250_000


def test_priority_class_keeps_heartbeats_fast_on_a_saturated_link(home: Home) -> None:
    classes = ", classes: {heartbeat: {priority: 7}, migration: {priority: 0}}"
    assert heartbeat_s(home, classes) < heartbeat_s(home, "") / 2


def heartbeat_s(home: Home, words: str) -> float:
    """Return the median heartbeat latency while migration traffic saturates the link."""
    port, waits_s = DEFAULT_PORTS.heartbeat, []
    with (
        made(wires(f", rate: 20Mbit/s{words}"), home) as layout,
        connected(layout, DEFAULT_PORTS.migration) as (sender, other),
        socket_in(layout, "n1", port, socket.SOCK_DGRAM) as here,
        socket_in(layout, "n2", port, socket.SOCK_DGRAM) as there,
        filled(sender, other),
    ):
        received(other, 0.3)
        for _ in range(25):
            received(other, 0.02)  # where nobody reads, nothing is sent, and the wire is free
            begun = time.perf_counter()
            here.sendto(b"beat", there.getsockname())
            there.recvfrom(16)
            waits_s.append(time.perf_counter() - begun)
    return statistics.median(waits_s)


@pytest.mark.parametrize(
    ("fields", "arrives"),
    [
        ({"direction": "out"}, {"there": False, "back": True}),
        ({"direction": "in"}, {"there": True, "back": False}),
        ({"peer": "n2"}, {"there": False, "back": False}),
        ({"kind": "heartbeat", "direction": "out"}, {"there": False, "back": True}),
        ({"kind": "migration"}, {"there": True, "back": True}),
        ({"port": 3343, "direction": "in"}, {"there": True, "back": False}),
    ],
)
def test_cut_blocks_only_the_named_traffic(
    home: Home, fields: dict[str, str], arrives: dict[str, bool]
) -> None:
    topology = wires()
    with made(topology, home) as layout:
        made_of = records.find_by_lab(home, topology.name)
        assert made_of is not None
        cut = Cut.from_dict({"host": "n1", "network": "wire", **fields})
        port = DEFAULT_PORTS.heartbeat
        with (
            socket_in(layout, "n1", port, socket.SOCK_DGRAM) as sock,
            socket_in(layout, "n2", port, socket.SOCK_DGRAM) as other,
        ):
            assert both_ways(sock, other) == {"there": True, "back": True}
            set_rules(topology, made_of, cut)
            assert both_ways(sock, other) == arrives
            set_rules(topology, made_of)
            assert both_ways(sock, other) == {"there": True, "back": True}


def set_rules(topology: Topology, made_of: records.Allocation, *cuts: Cut) -> None:
    wanted = rules(cuts, DEFAULT_PORTS, lambda host, network: port_of(topology, host, network))
    assert replace(made_of.names.switch, wanted) == len(wanted)


def both_ways(sock: socket.socket, other: socket.socket) -> dict[str, bool]:
    return {"there": arrived(sock, other), "back": arrived(other, sock)}


def arrived(sender: socket.socket, receiver: socket.socket) -> bool:
    """Wait only briefly: the link has no delay, so a late packet was dropped."""
    sender.sendto(b"?", receiver.getsockname())
    receiver.settimeout(0.15)
    try:
        return bool(receiver.recvfrom(16))
    except TimeoutError:
        return False


def test_one_way_loss_matches_the_topology(home: Home) -> None:
    share, count = 0.2, 2000
    topology = wires(f", loss: {share:.0%}")
    with made(topology, home) as layout:
        with (
            socket_in(layout, "n1", 7000, socket.SOCK_DGRAM) as sock,
            socket_in(layout, "n2", 7000, socket.SOCK_DGRAM) as other,
        ):
            # Until it knows where the address is, a kernel keeps a hundred datagrams and no more.
            while not arrived(sock, other):
                pass
            came = 0
            for _ in range(count):
                sock.sendto(b"!", other.getsockname())
                other.setblocking(False)
                with contextlib.suppress(BlockingIOError):
                    while other.recvfrom(16):
                        came += 1
            other.settimeout(0.2)
            with contextlib.suppress(TimeoutError):
                while other.recvfrom(16):
                    came += 1
        lost, deviation = count - came, math.sqrt(count * share * (1 - share))
        assert abs(lost - count * share) < 5 * deviation
