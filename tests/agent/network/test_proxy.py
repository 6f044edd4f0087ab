import contextlib
from collections.abc import Iterable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from agent.network.proxy import ProxiedClients
from agent.network.tcp_state import ECHO_PORT, PLACES, WEB_PORT, ConnectionsLost
from protocol.errors import BadFrame
from protocol.messages import Carried, ClientAt, Rehomed
from protocol.proxy_stream import numbered

ROOM_BYTES = 1 << 20
ONE, TWO = numbered(1, ECHO_PORT), numbered(2, WEB_PORT)


def resumed(stored: bytes = b"", known: Iterable[ClientAt] = ()) -> ProxiedClients:
    clients = ProxiedClients(stored)
    clients.plugged_in()
    clients.rehomed(Rehomed(tuple(known)))
    return clients


def said(client: int) -> Carried:
    return Carried(client, 0, 0, b"hi")


def test_what_the_relay_has_not_heard_goes_along_with_the_places() -> None:
    here = resumed()
    here.arrived(said(ONE))
    here.arrived(said(TWO))
    first, second = here.asking()
    assert here.hear(second, 99) == b"hi"
    assert here.say(second, b"hello")
    there = resumed(here.packed(ROOM_BYTES), [ClientAt(ONE, 0), ClientAt(TWO, 2)])
    assert list(there.next()) == [Carried(TWO, 2, 2, b"llo")]
    there.arrived(Carried(ONE, 0, 0, b"again"))
    assert list(there.asking()) == [first]
    assert (there.port(first), there.port(second)) == (ECHO_PORT, WEB_PORT)


def test_whom_the_relay_does_not_know_any_more_the_guest_hears_to_be_gone() -> None:
    here = resumed()
    here.arrived(said(ONE))
    (place,) = here.asking()
    there = resumed(here.packed(ROOM_BYTES))
    assert list(there.asking()) == [place]
    assert there.hear(place, 99) == b""
    there.leave(place)
    assert list(there.asking()) == []


def test_for_whom_the_memory_has_no_room_is_gone() -> None:
    here = resumed()
    here.arrived(said(ONE))
    (place,) = here.asking()
    here.say(place, bytes(5000))
    there = ProxiedClients(here.packed(5000))
    assert there.plugged_in() == ()
    assert list(there.asking()) == [place]


def test_who_comes_when_every_place_is_taken_is_told_goodbye() -> None:
    here = resumed()
    for nth in range(PLACES):
        here.arrived(said(numbered(nth, ECHO_PORT)))
    list(here.next())
    last = numbered(PLACES, ECHO_PORT)
    here.arrived(said(last))
    (goodbye,) = here.next()
    assert (goodbye.client, goodbye.is_last) == (last, True)


def test_a_client_that_does_not_listen_is_not_waited_for() -> None:
    here = resumed()
    here.arrived(said(ONE))
    (place,) = here.asking()
    assert here.say(place, bytes(60_000))
    assert not here.say(place, bytes(60_000))


@pytest.mark.parametrize(
    "wrong",
    [
        Carried(ONE, 5, 0, b"later"),
        Carried(ONE, 0, 7, b"heard what nobody said"),
        Carried(TWO, 3, 0, b"a stranger who goes on"),
        Carried(numbered(2, 22), 0, 0, b"to a port where nobody is"),
    ],
)
def test_a_relay_that_does_not_keep_to_what_both_have_counted_is_not_believed(
    wrong: Carried,
) -> None:
    here = resumed()
    here.arrived(said(ONE))
    with pytest.raises(BadFrame):
        here.arrived(wrong)


@given(st.binary(max_size=300))
@example(b"\1\0\0\0\0\0\0\0")
@example(b"\0\0\0\0\2\0\0\0\5\0\5\0")
def test_bytes_that_nobody_packed_are_refused_or_are_clients(data: bytes) -> None:
    clients = ProxiedClients()
    with contextlib.suppress(ConnectionsLost):
        clients = ProxiedClients(data)
    packed = clients.packed(ROOM_BYTES)
    assert ProxiedClients(packed).packed(ROOM_BYTES) == packed
