"""Saturate a wire with Reno streams, while heartbeat datagrams go from n1 to n2."""

import collections
import contextlib
import select
import socket
import struct
import time
from dataclasses import dataclass, field
from typing import NamedTuple

BEAT_EVERY_S = 0.005
CONNECT_RETRIES = 4
STAMP = struct.Struct("d")
ZEROS = bytes(1 << 18)


class Flow(NamedTuple):
    kind: str
    sender: str = "n1"
    receiver: str = "n2"


@dataclass
class Traffic:
    """What arrived after the warm-up. The streams of equal flows are added up."""

    seconds: float
    received_bytes: collections.Counter = field(default_factory=collections.Counter)
    beats_sent: int = 0
    beat_delays_s: list[float] = field(default_factory=list)

    @property
    def beats_lost(self):
        return self.beats_sent - len(self.beat_delays_s)

    def share(self, flow):
        return self.received_bytes[flow] / self.received_bytes.total()


def run_traffic(wire, flows, seconds, *, warm_up_s=0.5, grace_s=0.3, faults=None):
    """Run a stream for each flow. A heartbeat is lost if still missing `grace_s` after the end.

    `faults` are put in force once the streams are connected.
    """
    traffic = Traffic(seconds)
    port = wire.ports["heartbeat"]
    with contextlib.ExitStack() as stack:
        beat_out = stack.enter_context(wire.bind("n1", socket.SOCK_DGRAM, port))
        beat_in = stack.enter_context(wire.bind("n2", socket.SOCK_DGRAM, port))
        senders = []
        receivers = {}
        for flow in flows:
            sender, receiver = _connect(wire, flow, stack)
            senders.append(sender)
            receivers[receiver] = flow
        if faults is not None:
            wire.set_faults(faults)
        buffer = bytearray(4 << 20)
        start_s = beat_due_s = time.monotonic() + warm_up_s
        while (now := time.monotonic()) < start_s + seconds:
            if now >= beat_due_s:
                beat_out.sendto(STAMP.pack(now), (wire.addresses["n2"], port))
                traffic.beats_sent += 1
                beat_due_s = now + BEAT_EVERY_S
            readable, writable, _ = select.select(
                [beat_in, *receivers], senders, [], beat_due_s - now
            )
            for sock in readable:
                if sock is beat_in:
                    traffic.beat_delays_s.append(_receive_beat(beat_in))
                    continue
                size_bytes = sock.recv_into(buffer)
                if now >= start_s:
                    traffic.received_bytes[receivers[sock]] += size_bytes
            for sock in writable:
                sock.send(ZEROS)
        while traffic.beats_lost and select.select([beat_in], [], [], grace_s)[0]:
            traffic.beat_delays_s.append(_receive_beat(beat_in))
    return traffic


def _receive_beat(sock):
    (sent_s,) = STAMP.unpack(sock.recv(STAMP.size))
    return time.monotonic() - sent_s


def _connect(wire, flow, stack):
    """Try again, because at 20 % loss the kernel gives up one ARP lookup in twenty."""
    for _ in range(CONNECT_RETRIES):
        with contextlib.suppress(OSError), contextlib.ExitStack() as attempt:
            pair = _connect_once(wire, flow, attempt)
            stack.push(attempt.pop_all())
            return pair
    return _connect_once(wire, flow, stack)


def _connect_once(wire, flow, stack):
    port = wire.ports[flow.kind]
    with wire.bind(flow.receiver, socket.SOCK_STREAM, port) as listener:
        listener.listen()
        sender = stack.enter_context(wire.bind(flow.sender, socket.SOCK_STREAM, 0))
        sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
        for sock in (sender, listener):
            sock.settimeout(30)
        sender.connect((wire.addresses[flow.receiver], port))
        sender.send(b"\0")  # completes the handshake even if its last packet is lost
        receiver = stack.enter_context(listener.accept()[0])
    for sock in (sender, receiver):
        sock.setblocking(False)
        # Close with a reset, so that unsent bytes do not disturb the next run.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return sender, receiver
