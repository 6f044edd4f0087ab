import contextlib
from collections.abc import Iterable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from agent.network.proxy import ProxiedClients
from agent.network.tcp_state import CONNECTION_SLOTS, ECHO_PORT, HTTP_PORT, ConnectionStateError
from lab.net.relay.ports import Port
from protocol.errors import BadFrame
from protocol.messages import ClientOffset, TunnelData, TunnelOpen, TunnelResumed
from protocol.proxy_stream import make_client_id

ROOM_BYTES = 1 << 20
ONE, TWO = make_client_id(1, ECHO_PORT), make_client_id(2, HTTP_PORT)


def resumed(stored: bytes = b"", known: Iterable[ClientOffset] = ()) -> ProxiedClients:
    clients = ProxiedClients(stored)
    clients.on_tunnel_open()
    clients.on_resumed(TunnelResumed(tuple(known)))
    return clients


def tunnel_data(client: int) -> TunnelData:
    return TunnelData(client, 0, 0, b"hi")


def test_unacknowledged_output_and_slots_survive_migration() -> None:
    here = resumed()
    here.on_segment(tunnel_data(ONE))
    here.on_segment(tunnel_data(TWO))
    first, second = here.readable_slots()
    assert here.recv(second, 99) == b"hi"
    assert here.send(second, b"hello")
    there = resumed(here.serialize(ROOM_BYTES), [ClientOffset(ONE, 0), ClientOffset(TWO, 2)])
    assert list(there.outgoing()) == [TunnelData(TWO, 2, 2, b"llo")]
    there.on_segment(TunnelData(ONE, 0, 0, b"again"))
    assert list(there.readable_slots()) == [first]
    assert (there.port(first), there.port(second)) == (ECHO_PORT, HTTP_PORT)


def moved(clients: ProxiedClients, port: Port) -> ProxiedClients:
    """Migrate, and lose all that is on its way through the tunnel."""
    list(clients.outgoing())
    port.unplug()
    clients = ProxiedClients(clients.serialize(ROOM_BYTES))
    answer, lost = port.plug(TunnelOpen("10.0.1.254", 1, 10.0, clients.on_tunnel_open()))
    assert not lost
    clients.on_resumed(answer)
    for message in port.pending_messages():
        clients.on_segment(message)
    return clients


@pytest.mark.parametrize("is_half_closed", [False, True])
def test_reply_before_a_close_survives_two_migrations(is_half_closed: bool) -> None:
    port = Port()
    end = port.ends[port.add_client(HTTP_PORT)]
    end.write(b"request")
    if is_half_closed:
        end.write_eof()
    clients = moved(moved(ProxiedClients(), port), port)
    (slot,) = clients.readable_slots()
    assert clients.recv(slot, 100) == b"request"
    assert clients.recv(slot, 100) == (b"" if is_half_closed else None)
    assert clients.send(slot, b"reply")
    clients.close_slot(slot)

    for message in moved(moved(clients, port), port).outgoing():
        port.on_message(message)

    assert end.read(100) == b"reply"
    assert end.read(100) == b""


def test_client_unknown_to_relay_after_migration_reads_eof() -> None:
    here = resumed()
    here.on_segment(tunnel_data(ONE))
    (place,) = here.readable_slots()
    there = resumed(here.serialize(ROOM_BYTES))
    assert list(there.readable_slots()) == [place]
    assert there.recv(place, 99) == b""
    there.close_slot(place)
    assert list(there.readable_slots()) == []


def test_client_too_large_to_serialize_is_dropped() -> None:
    here = resumed()
    here.on_segment(tunnel_data(ONE))
    (place,) = here.readable_slots()
    here.send(place, bytes(5000))
    there = ProxiedClients(here.serialize(5000))
    assert there.on_tunnel_open() == ()
    assert list(there.readable_slots()) == [place]


def test_new_client_is_closed_when_all_slots_are_taken() -> None:
    here = resumed()
    for nth in range(CONNECTION_SLOTS):
        here.on_segment(tunnel_data(make_client_id(nth, ECHO_PORT)))
    list(here.outgoing())
    last = make_client_id(CONNECTION_SLOTS, ECHO_PORT)
    here.on_segment(tunnel_data(last))
    (goodbye,) = here.outgoing()
    assert (goodbye.client, goodbye.is_last) == (last, True)


def test_send_fails_when_client_buffer_is_full() -> None:
    here = resumed()
    here.on_segment(tunnel_data(ONE))
    (place,) = here.readable_slots()
    assert here.send(place, bytes(60_000))
    assert not here.send(place, bytes(60_000))


@pytest.mark.parametrize(
    "wrong",
    [
        TunnelData(ONE, 5, 0, b"later"),
        TunnelData(ONE, 0, 7, b"heard what nobody said"),
        TunnelData(TWO, 3, 0, b"a stranger who goes on"),
        TunnelData(make_client_id(2, 22), 0, 0, b"to a port where nobody is"),
    ],
)
def test_segment_with_invalid_offset_or_port_is_refused(
    wrong: TunnelData,
) -> None:
    here = resumed()
    here.on_segment(tunnel_data(ONE))
    with pytest.raises(BadFrame):
        here.on_segment(wrong)


@given(st.binary(max_size=300))
@example(b"\1\0\0\0\0\0\0\0")
@example(b"\0\0\0\0\2\0\0\0\5\0\5\0")
def test_arbitrary_state_is_refused_or_round_trips(data: bytes) -> None:
    clients = ProxiedClients()
    with contextlib.suppress(ConnectionStateError):
        clients = ProxiedClients(data)
    packed = clients.serialize(ROOM_BYTES)
    assert ProxiedClients(packed).serialize(ROOM_BYTES) == packed
