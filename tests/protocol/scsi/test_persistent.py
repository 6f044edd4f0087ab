"""Encoding and decoding of persistent reservation parameter data."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.scsi.errors import BadResponse
from protocol.scsi.persistent import (
    Capabilities,
    FullStatus,
    Keys,
    Kind,
    OutParameters,
    Registrant,
    Reservation,
    read_transport_id,
    write_transport_id,
)
from protocol.scsi.sense import IllegalRequest

KEY = st.integers(0, (1 << 64) - 1)
PORT = st.from_regex(r"iqn\.[a-z.\-:0-9]{1,60},i,0x[0-9a-f]{12}", fullmatch=True)
KIND = st.sampled_from(Kind)
GENERATION = st.integers(0, (1 << 32) - 1)


@given(
    st.builds(
        OutParameters,
        KEY,
        KEY,
        st.booleans(),
        st.booleans(),
        st.none() | st.lists(PORT, max_size=3).map(tuple),
    )
)
def test_out_parameters_round_trip(parameters: OutParameters) -> None:
    assert OutParameters.read(parameters.write()) == parameters


@given(st.binary(max_size=120))
def test_arbitrary_bytes_parse_or_raise_illegal_request(data: bytes) -> None:
    with contextlib.suppress(IllegalRequest):
        assert isinstance(OutParameters.read(data), OutParameters)


@given(GENERATION, st.lists(KEY, max_size=8).map(tuple))
def test_keys_round_trip_and_truncated_response_gives_first_key(
    generation: int, keys: tuple[int]
) -> None:
    data = Keys(generation, keys).write()

    assert Keys.read(data) == Keys(generation, keys)
    assert Keys.read(data[:20]).keys == keys[:1]


@given(GENERATION, KEY, st.none() | KIND)
def test_reservation_round_trips(generation: int, key: int, kind: Kind | None) -> None:
    held = Reservation(generation, key if kind else 0, kind)

    assert Reservation.read(held.write()) == held


@given(
    GENERATION,
    st.lists(
        st.builds(Registrant, KEY, PORT, st.integers(0, 0xFFFF), st.booleans(), st.none() | KIND),
        max_size=4,
    ).map(tuple),
)
def test_full_status_round_trips(generation: int, registrants: tuple[Registrant, ...]) -> None:
    status = FullStatus(generation, registrants)

    assert FullStatus.read(status.write()) == status


@given(st.binary(max_size=100))
def test_arbitrary_bytes_parse_or_raise_bad_response(data: bytes) -> None:
    for kind in (Keys, Reservation, Capabilities, FullStatus):
        with contextlib.suppress(BadResponse):
            assert isinstance(kind.read(data), kind)


def test_capabilities_report_all_six_reservation_types() -> None:
    data = Capabilities(persists=True).write()

    assert data.hex() == "00080d81ea010000"
    assert Capabilities.read(data) == Capabilities(persists=True)


def test_a_transport_id_is_padded_to_whole_words() -> None:
    port = "iqn.2026-11.lab:n1,i,0x000000000001"

    data = write_transport_id(port)

    assert len(data) % 4 == 0
    assert data[0] == 0x45
    assert read_transport_id(data) == (port, len(data))


def test_parameters_of_an_odd_length_are_refused() -> None:
    with pytest.raises(IllegalRequest) as refused:
        OutParameters.read(bytes(25))

    assert refused.value.sense.code == 0x1A00
