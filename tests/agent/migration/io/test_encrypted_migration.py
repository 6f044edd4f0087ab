"""Encrypted migration: confidentiality on the wire and rejection of unauthorised peers."""

import asyncio
import socket
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from agent.actions import Connect
from agent.events import Connected, PeerLost, ReserveDone, SourceConnected
from agent.migration.stream.io.tls_certificate import Credentials
from protocol.codec import LENGTH, decode, encode_frame
from protocol.messages import Abandoned, StreamHello
from protocol.migration_options import MigrationOptions
from protocol.names import Workload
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
    connect_order,
    encrypted,
    machines,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.agent.migration.io.relay import Relay
from tests.support.agent.migration_drivers import pages, rounds, switched
from tests.support.needs import needs_program

pytestmark = needs_program("openssl", "openssl")

SMALL = spec_of(8 << 20, Workload("wave", 20_000_000))


async def heard_on_the_wire(
    tmp_path: Path, transfer_options: MigrationOptions
) -> tuple[bytes, bytes]:
    """Migrate a VM; return one unmodified page and all captured traffic."""
    async with machines(tmp_path) as (here, there):
        await with_guest(here, SMALL)
        async with Relay("127.88.11.3", (there.address, there.target.port)) as relay:
            relay.received = bytearray()
            reserve, connect = reserve_order(SMALL), connect_order(there)
            endpoint = replace(connect.target.endpoint, addresses=((LAN, relay.address),))
            target = replace(connect.target, endpoint=endpoint)
            connect = replace(connect, target=target, options=transfer_options)
            if transfer_options.encrypted:
                reserve, connect = encrypted(reserve, connect, here, there)
            there.target.reserve(reserve)
            await there.wait_for(ReserveDone)
            here.source.connect(connect)
            await there.wait_for(SourceConnected)
            await here.wait_for(Connected)
            await rounds(here, there, 2)
            await switched(here, there, 2)

            assert np.array_equal(pages(here), pages(there))
            return pages(there)[-1].tobytes(), bytes(relay.received)


@pytest.mark.parametrize("streams", [1, 2])
async def test_encrypted_traffic_contains_neither_pages_nor_token(
    tmp_path: Path, streams: int
) -> None:
    page, received = await heard_on_the_wire(tmp_path, MigrationOptions(streams, encrypted=True))

    assert len(received) > SMALL.memory_bytes
    assert page not in received
    assert TOKEN.encode() not in received


async def test_unencrypted_traffic_contains_pages_and_token(tmp_path: Path) -> None:
    page, received = await heard_on_the_wire(tmp_path, MigrationOptions())

    assert page in received
    assert TOKEN.encode() in received


# ---- strangers

GREETING = StreamHello(CLUSTER, A, VM, E, HERE, THERE, TOKEN, 0, 2, 0)


async def reserved(here: Machine, there: Machine) -> Connect:
    """Reserve the target for `here` and return the source's connect order."""
    await with_guest(here, SMALL)
    reserve, connect = encrypted(reserve_order(SMALL), connect_order(there), here, there)
    there.target.reserve(reserve)
    await there.wait_for(ReserveDone)
    return connect


async def still_moves(here: Machine, there: Machine, connect: Connect) -> None:
    here.source.connect(connect)
    await there.wait_for(SourceConnected)
    await here.wait_for(Connected)
    await rounds(here, there, 1)


async def refused(here: Machine, connect: Connect) -> str:
    here.source.connect(connect)
    reason = (await here.wait_for(PeerLost)).reason
    closing_it = here.source.close(A)
    assert closing_it is not None
    await closing_it
    return reason


def answer_to(first_message: bytes, there: Machine) -> bytes:
    with closing(socket.create_connection((there.address, there.target.port))) as sock:
        sock.settimeout(WAIT_TIMEOUT_S)
        reply = b""
        try:
            sock.sendall(first_message)
            sock.shutdown(socket.SHUT_WR)
            while part := sock.recv(4096):
                reply += part
        except OSError:  # hung up on
            pass
        return reply


async def test_source_rejects_target_with_wrong_certificate(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        connect = await reserved(here, there)
        false = replace(connect, certificate=Credentials().certificate)

        assert "certificate is not" in await refused(here, false)
        await still_moves(here, there, connect)


async def test_target_rejects_source_with_wrong_certificate(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    async with machines(tmp_path) as (here, there):
        connect = await reserved(here, there)
        own, here.source._credentials = here.source._credentials, Credentials()

        await refused(here, connect)
        assert "certificate is not" in capfd.readouterr().err
        here.source._credentials = own
        await still_moves(here, there, connect)


async def test_plaintext_source_is_rejected_when_encryption_is_required(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        connect = await reserved(here, there)

        reply = await asyncio.to_thread(answer_to, encode_frame(GREETING), there)

        answer = decode(reply[LENGTH.size :])
        assert isinstance(answer, Abandoned)
        assert "not encrypted" in answer.reason
        await still_moves(here, there, connect)


async def test_encrypted_source_is_rejected_when_plaintext_is_expected(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here, SMALL)
        reserve, plain = reserve_order(SMALL), connect_order(there)
        there.target.reserve(reserve)
        await there.wait_for(ReserveDone)

        await refused(here, encrypted(reserve, plain, here, there)[1])
        assert "no encrypted migration is expected" in capfd.readouterr().err
        await still_moves(here, there, plain)


@pytest.mark.parametrize(
    "first_message",
    [
        b"\x16\x03",
        b"\x16\x03\x01\x00\x05" + b"hello",
        b"\x16\x03\x01\xff\xff" + bytes(100),
        b"\x16\x03\x01\x00\x04\x01\x00\x00\x00" + b"\x17\x03\x03\x00\x10" + bytes(16),
    ],
    ids=["an end", "no hello", "too long", "an empty hello"],
)
async def test_malformed_tls_handshake_does_not_affect_migration(
    tmp_path: Path, first_message: bytes
) -> None:
    async with machines(tmp_path) as (here, there):
        connect = await reserved(here, there)

        reply = await asyncio.to_thread(answer_to, first_message, there)

        assert TOKEN.encode() not in reply
        await still_moves(here, there, connect)


async def test_missing_certificate_error_suggests_installing_openssl(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        connect = await reserved(here, there)

        assert "install openssl" in await refused(here, replace(connect, certificate=b""))
