"""A connection cut mid-round between a real source and target: what is resent and arrives."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import numpy as np
import pytest

from agent.actions import Connect, SendLastPages, SendRound
from agent.events import (
    Connected,
    Event,
    GuestPaused,
    LastPagesSent,
    PeerLost,
    ReserveDone,
    RoundArrived,
    RoundProgressed,
    RoundSent,
    SourceConnected,
)
from agent.guests import check_wave
from agent.migration.reconnect_events import (
    ConnectionBroken,
    Reconnect,
    Reconnected,
    SourceReconnected,
)
from protocol.codec import LENGTH, decode, encode_frame
from protocol.messages import Abandoned, RoundRecord, StreamHello
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import Hold, NetworkName, Verify, Workload
from tests.agent.io.machine import (
    CLUSTER,
    HERE,
    LAN,
    THERE,
    TOKEN,
    VM,
    WAIT_TIMEOUT_S,
    A,
    E,
    Machine,
    Orders,
    connect_order,
    encrypted,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.agent.migration.io.relay import Relay

SAN = NetworkName("storage")
MIB = 1 << 20
BUSY = spec_of(128 * MIB, Workload("wave", 4_000_000))
"""Slow: what the guest has written is left, or packs to nothing, and a cut needs bytes to count."""

BUFFERED_BYTES = 76 * MIB
"""What may lie in sockets, in the relay and in a batch that was half there when a wire is cut, or
in two before it where the guest wrote.
"""


class Patient(Machine):
    """A target that awaits a reconnect, as the core would, while `is_patient` is set."""

    is_patient = True
    acknowledges = True

    def feed(self, event: Event) -> None:
        if isinstance(event, RoundArrived) and not self.acknowledges:
            return
        super().feed(event)
        if self.is_patient and isinstance(event, ConnectionBroken) and self.target.has(A):
            self.target.await_source(A)


@dataclass
class Lab:
    here: Machine
    there: Patient
    relay: Relay

    def order(self, transfer_options: MigrationOptions, *networks: NetworkName) -> Connect:
        """Build the connect order; the first network goes through the relay."""
        order = connect_order(self.there)
        addresses = ((LAN, self.relay.address), (SAN, "127.88.2.2"))
        endpoint = replace(order.target.endpoint, addresses=addresses)
        target = replace(order.target, endpoint=endpoint)
        return replace(order, target=target, networks=networks or (LAN,), options=transfer_options)

    def orders(self, transfer_options: MigrationOptions, *networks: NetworkName) -> Orders:
        both = reserve_order(BUSY), self.order(transfer_options, *networks)
        return encrypted(*both, self.here, self.there) if transfer_options.encrypted else both

    async def connected(self, transfer_options: MigrationOptions, *networks: NetworkName) -> None:
        reserve, connect = self.orders(transfer_options, *networks)
        self.there.target.reserve(reserve)
        await self.there.wait_for(ReserveDone)
        self.here.source.connect(connect)
        await self.there.wait_for(SourceConnected)
        assert (await self.here.wait_for(Connected)).network == LAN

    async def sent(self, number: int) -> RoundRecord:
        self.here.source.send_round(SendRound(A, number))
        record = (await self.here.wait_for(RoundSent)).record
        assert (await self.there.wait_for(RoundArrived)).round == number
        return record

    async def broken(self, number: int, after_bytes: int) -> None:
        """Send a round and cut its connection after `after_bytes`."""
        self.relay.cut_after(after_bytes)
        self.here.source.send_round(SendRound(A, number))
        await self.here.wait_for(ConnectionBroken)

    async def again(self, number: int, broken: NetworkName = LAN) -> NetworkName:
        self.here.forget(ConnectionBroken)
        self.here.forget(RoundSent)  # all may have lain in buffers when the wire was cut
        self.here.source.reconnect(Reconnect(A, number, broken))
        network = (await self.here.wait_for(Reconnected)).network
        assert (await self.there.wait_for(SourceReconnected)).round == number
        return network

    async def switched(self, number: int) -> None:
        self.here.vms.set_holds(VM, E, Hold.ATTEMPT)
        await self.here.wait_for(GuestPaused)
        self.here.source.send_last_pages(SendLastPages(A, number, Verify.OFF))
        await self.here.wait_for(LastPagesSent)
        while (await self.there.wait_for(RoundArrived)).round != number:
            pass
        here, there = self.here.vms[VM].memory, self.there.vms[VM].memory
        assert here is not None
        assert there is not None
        assert np.array_equal(here.array, there.array)
        assert check_wave(there.array) is None
        assert not any(isinstance(event, PeerLost) for event in self.here.events)
        assert not any(isinstance(event, PeerLost) for event in self.there.events)


@pytest.fixture
async def lab(tmp_path: Path) -> AsyncIterator[Lab]:
    here = Machine("127.88.1.1", tmp_path / "a", more={SAN: "127.88.2.1"})
    there = Patient("127.88.1.2", tmp_path / "b", more={SAN: "127.88.2.2"})
    try:
        await with_guest(here, BUSY)
        async with Relay("127.88.11.2", ("127.88.1.2", there.target.port)) as relay:
            yield Lab(here, there, relay)
    finally:
        await here.close()
        await there.close()


PLAIN = MigrationOptions(streams=2)
SLOW = replace(PLAIN, clear_dirty=DirtyClearing.SENT)
"""With `peek`, a slow round defers so many pages that it ends before the bytes of its cut."""

TRAVELS = {
    **{clear_dirty.value: replace(PLAIN, clear_dirty=clear_dirty) for clear_dirty in DirtyClearing},
    "unchecked": replace(PLAIN, checked=False),
    "one stream": MigrationOptions(streams=1),
    "zstd": replace(SLOW, compress=Compress.ZSTD),
    "delta": replace(SLOW, delta_bytes=64 * MIB),
    "encrypted": replace(SLOW, encrypted=True),
}


@pytest.mark.parametrize("networks", [(LAN,), (LAN, SAN)], ids=["one network", "two networks"])
@pytest.mark.parametrize("transfer_options", TRAVELS.values(), ids=TRAVELS)
@pytest.mark.slow
async def test_interrupted_round_resumes_from_received_pages(
    lab: Lab, transfer_options: MigrationOptions, networks: tuple[NetworkName, ...]
) -> None:
    await lab.connected(transfer_options, *networks)

    await lab.broken(0, (24 if transfer_options.compress is Compress.ZSTD else 88) * MIB)
    network = await lab.again(0)
    first = await lab.sent(0)

    assert network == networks[-1]
    assert first.pages + first.deferred_pages >= BUSY.pages
    assert first.wire_bytes < BUSY.memory_bytes + BUFFERED_BYTES, "what had arrived was sent again"
    if network == LAN:
        await lab.broken(1, MIB // 8)
        await lab.again(1)
    await lab.sent(1)
    await lab.switched(2)


async def test_round_survives_repeated_interruptions(lab: Lab) -> None:
    await lab.connected(PLAIN)

    for megabytes in (20, 8, 8):
        await lab.broken(0, megabytes * MIB)
        await lab.again(0)
    record = await lab.sent(0)

    assert record.pages + record.deferred_pages >= BUSY.pages
    await lab.switched(1)


async def test_completed_round_is_not_resent_after_reconnect(lab: Lab) -> None:
    await lab.connected(PLAIN)
    whole = await lab.sent(0)

    lab.relay.cut()
    await lab.here.wait_for(ConnectionBroken)
    await lab.again(0)
    record = await lab.sent(0)

    assert record.wire_bytes < whole.wire_bytes + MIB
    await lab.switched(1)


async def test_connection_break_between_rounds_loses_no_page(lab: Lab) -> None:
    await lab.connected(PLAIN)
    await lab.sent(0)

    lab.relay.cut()
    await lab.here.wait_for(ConnectionBroken)
    await lab.again(1)
    await lab.sent(1)

    await lab.switched(2)


@pytest.mark.parametrize("name", ["round", "sent", "delta"])
async def test_break_with_a_round_in_flight_loses_no_page_of_the_next(lab: Lab, name: str) -> None:
    lab.relay.reply_delay_s = 0.02
    lab.there.acknowledges = False
    await lab.connected(TRAVELS[name])
    lab.here.source.send_round(SendRound(A, 0))
    in_flight = (await lab.here.wait_for(RoundSent)).record
    assert in_flight.overlap_s >= 0.02

    lab.here.source.send_round(SendRound(A, 1))
    while (await lab.here.wait_for(RoundProgressed)).record.round != 1:
        pass  # it waits with its END batches, or the target would refuse to resume round 0
    lab.relay.cut()
    await lab.here.wait_for(ConnectionBroken)
    lab.there.acknowledges = True
    await lab.again(0)
    resumed = await lab.sent(0)

    assert resumed.resent_bytes > 0
    assert in_flight.wire_bytes < resumed.wire_bytes < in_flight.wire_bytes + BUFFERED_BYTES
    await lab.switched(1)


async def test_reconnect_is_retried_until_network_is_back(lab: Lab) -> None:
    await lab.connected(PLAIN)
    await lab.broken(0, 20 * MIB)

    lab.relay.is_down = True
    lab.here.source.reconnect(Reconnect(A, 0, LAN))
    async with asyncio.timeout(WAIT_TIMEOUT_S):
        while lab.relay.turned_away < 3:  # noqa: ASYNC110 - the relay sets no event
            await asyncio.sleep(0)
    lab.relay.is_down = False
    await lab.here.wait_for(Reconnected)
    await lab.there.wait_for(SourceReconnected)
    await lab.sent(0)

    await lab.switched(1)


async def test_reconnect_to_target_that_closed_attempt_reports_peer_lost(lab: Lab) -> None:
    await lab.connected(PLAIN)
    lab.there.is_patient = False
    await lab.broken(0, 20 * MIB)
    await lab.there.wait_for(ConnectionBroken)
    lab.there.target.close(A)

    lab.here.source.reconnect(Reconnect(A, 0, LAN))

    assert "unknown attempt" in (await lab.here.wait_for(PeerLost)).reason
    await lab.there.vms.destroy(VM)
    assert lab.there.vms.get(VM) is None


async def test_closing_while_reconnecting_leaves_nothing_open(lab: Lab) -> None:
    await lab.connected(PLAIN)
    await lab.broken(0, 20 * MIB)
    lab.relay.is_down = True

    lab.here.source.reconnect(Reconnect(A, 0, LAN))
    await asyncio.sleep(0)
    closing_it = lab.here.source.close(A)
    assert closing_it is not None
    await closing_it

    assert not lab.here.source.has(A)
    assert not any(isinstance(event, Reconnected) for event in lab.here.events)


# ---- who may go on

GREETING = StreamHello(CLUSTER, A, VM, E, HERE, THERE, TOKEN, 0, 2, 0)


async def answer(lab: Lab, first_message: StreamHello) -> object:
    return await asyncio.to_thread(_answer, lab.there, first_message)


def _answer(there: Machine, first_message: StreamHello) -> object:
    with closing(socket.create_connection(("127.88.1.2", there.target.port))) as sock:
        sock.settimeout(10)
        sock.sendall(encode_frame(first_message))
        reply = b""
        with contextlib.suppress(OSError):
            while part := sock.recv(4096):
                reply += part
        return decode(reply[LENGTH.size :])


@pytest.mark.parametrize(
    ("first_message", "why"),
    [
        (replace(GREETING, token="x" * 32, generation=9), "wrong token"),
        (replace(GREETING, source_incarnation=THERE, generation=9), "epoch or incarnation"),
        (replace(GREETING, stream=1), "is already connected"),
    ],
    ids=["token", "life", "the same turn"],
)
async def test_invalid_hello_does_not_displace_connected_source(
    lab: Lab, first_message: StreamHello, why: str
) -> None:
    await lab.connected(PLAIN)

    reply = await answer(lab, first_message)

    assert isinstance(reply, Abandoned)
    assert why in reply.reason
    await lab.sent(0)
    await lab.switched(1)


@pytest.mark.parametrize(
    ("first_message", "why"),
    [
        (GREETING, "generation 0 is stale"),
        (replace(GREETING, generation=50, round=5), "is not the interrupted round"),
        (replace(GREETING, generation=50, streams=3), "stream count changed"),
    ],
    ids=["an old turn", "another round", "another number of streams"],
)
async def test_reconnect_with_wrong_generation_round_or_stream_count_is_refused(
    lab: Lab, first_message: StreamHello, why: str
) -> None:
    await lab.connected(PLAIN)
    await lab.sent(0)
    lab.relay.cut()
    await lab.here.wait_for(ConnectionBroken)
    await lab.there.wait_for(ConnectionBroken)

    reply = await answer(lab, first_message)

    assert isinstance(reply, Abandoned)
    assert why in reply.reason


async def test_newer_connection_generation_replaces_live_one(lab: Lab) -> None:
    """Only the source considers the connection broken; the target has not noticed."""
    await lab.connected(PLAIN, LAN, SAN)
    await lab.sent(0)
    receivers = list(lab.there.target._attempts[A].current.receivers.values())

    await lab.again(1)

    assert not any(receiver.is_running for receiver in receivers)
    await lab.sent(1)
    await lab.switched(2)
