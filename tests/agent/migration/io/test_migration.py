"""Source and target with a running guest: transferred memory and connection loss."""

import asyncio
import os
import signal
import socket
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from agent.actions import BeginLastPages, DigestMemory, OpenStorage, SendRound
from agent.events import (
    Connected,
    GuestPaused,
    GuestResumed,
    MemoryDigested,
    PeerLost,
    PeerMessageReceived,
    ReserveDone,
    ReserveFailed,
    RoundArrived,
    RoundSent,
    SourceFailed,
    StorageFailed,
    StorageReady,
    VmDestroyed,
    VmFailed,
)
from agent.guests import check_wave
from agent.migration.reconnect_events import ConnectionBroken
from protocol.codec import LENGTH, encode_frame
from protocol.messages import Abandoned, RoundEnded, StreamAccepted, StreamHello
from protocol.names import AttemptId, Epoch, Hold, Verify, VmName, VolumeName, Workload
from tests.agent.io.machine import (
    CLUSTER,
    HERE,
    THERE,
    TOKEN,
    VM,
    WAIT_TIMEOUT_S,
    WAVE,
    A,
    E,
    Machine,
    connect_order,
    connected,
    machines,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.support.agent.migration_drivers import (
    NEXT,
    answer_to,
    decoded,
    pages,
    rounds,
    steps,
    switched,
    until,
    works,
)

RATE_BYTES_PER_S = 50e6


async def test_memory_arrives_byte_identical_under_a_guest_that_writes_50_mb_a_second(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        list(here.vms.observe())
        await connected(here, there)

        await rounds(here, there, 4)
        (seen,) = here.vms.observe()
        sent = await switched(here, there, 4)
        there.target.digest(DigestMemory(A, Verify.FULL))
        digested = await there.wait_for(MemoryDigested)

        assert seen.dirty_bytes_per_s >= RATE_BYTES_PER_S
        assert sent.record.dirty_pages_at_end == 0
        assert digested.digest == sent.digest
        assert np.array_equal(pages(here), pages(there))
        assert check_wave(pages(there)) is None

        there.vms.set_holds(VM, NEXT, Hold.NONE)
        await there.wait_for(GuestResumed)
        await works(there)
        there.vms.set_holds(VM, NEXT, Hold.OPERATOR)
        paused = await there.wait_for(GuestPaused)
        assert paused.steps > steps(here)
        assert check_wave(pages(there)) is None


@pytest.mark.parametrize("rate_bytes_per_s", [1_000_000, 0], ids=["few dirty", "default load"])
async def test_pages_written_after_the_last_round_has_begun_arrive(
    tmp_path: Path, rate_bytes_per_s: int
) -> None:
    spec = replace(WAVE, workload=replace(WAVE.workload, rate_bytes_per_s=rate_bytes_per_s))
    async with machines(tmp_path) as (here, there):
        await with_guest(here, spec)
        await connected(here, there, spec)
        await rounds(here, there, 1)
        await works(here)

        here.source.begin_last_pages(BeginLastPages(A, 1))
        await works(here)
        sent = await switched(here, there, 1)

        assert sent.record.round == 1
        assert np.array_equal(pages(here), pages(there))


async def test_control_stream_carries_messages_both_ways(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        await connected(here, there)

        here.source.send(A, RoundEnded(A, 0, 5))
        there.target.send(A, Abandoned(A, "no more"))

        assert (await there.wait_for(PeerMessageReceived)).message == RoundEnded(A, 0, 5)
        assert (await here.wait_for(PeerMessageReceived)).message == Abandoned(A, "no more")


@pytest.mark.parametrize("rounds_before", [0, 1, 3])
@pytest.mark.parametrize("lost", ["source", "target"])
async def test_peer_loss_is_reported_and_guest_keeps_running(
    tmp_path: Path, rounds_before: int, lost: str
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        await connected(here, there)
        await rounds(here, there, rounds_before)
        gone, left = (here.source, there) if lost == "source" else (there.target, here)

        gone.close(A)

        assert (await left.wait_for(ConnectionBroken)).attempt == A
        await works(here)
        here.source.close(A)
        there.target.close(A)
        await there.vms.destroy(VM)
        await there.wait_for(VmDestroyed)
        assert there.vms.get(VM) is None


async def test_target_disconnect_mid_round_ends_round_and_guest_keeps_running(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here, spec_of(256 << 20, Workload("wave", 80_000_000)))
        await connected(here, there, here.vms[VM].spec)

        here.source.send_round(SendRound(A, 0))
        await until(lambda: bool(pages(there)[:, 511].any()))
        there.target.close(A)

        await here.wait_for(ConnectionBroken)
        assert not any(isinstance(event, RoundSent) for event in here.events)
        await works(here)
        here.vms.set_holds(VM, E, Hold.ATTEMPT)
        await here.wait_for(GuestPaused)
        assert check_wave(pages(here)) is None


async def test_worker_death_mid_round_fails_only_the_attempt(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here, spec_of(256 << 20, Workload("wave", 80_000_000)))
        await connected(here, there, here.vms[VM].spec)
        worker = here.vms[VM].worker
        assert worker is not None
        assert worker.pid is not None

        here.source.send_round(SendRound(A, 0))
        await until(lambda: bool(pages(there)[:, 511].any()))
        here.warm.kill(worker.pid)

        assert "killed by SIGKILL" in (await here.wait_for(VmFailed)).reason
        here.source.send_round(SendRound(A, 1))
        lost = (await here.wait_for(SourceFailed)).reason
        assert lost.startswith(("On the source, dirty page tracking", "The VM no longer exists"))


async def test_connect_failure_is_reported_as_peer_lost_with_network_name(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        order = connect_order(there)
        nobody = replace(order.target.endpoint, migration_port=1)
        here.source.connect(replace(order, target=replace(order.target, endpoint=nobody)))

        lost = await here.wait_for(PeerLost)
        assert lost.cause == "no-migration-network"
        assert lost.reason.startswith("cannot connect to node2 (migration: ")


async def test_closing_while_connecting_leaves_nothing_open(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        there.target.reserve(reserve_order())
        await there.wait_for(ReserveDone)
        for _ in range(5):
            here.source.connect(connect_order(there))
            await asyncio.sleep(0)
            closing_it = here.source.close(A)
            assert closing_it is not None
            await closing_it
        assert not here.source.has(A)


# ---- strangers

GREETING = StreamHello(CLUSTER, A, VM, E, HERE, THERE, TOKEN, 0, 2, 0)
STRANGERS = {
    "wrong token": encode_frame(replace(GREETING, token="x" * 32)),
    "wrong epoch": encode_frame(replace(GREETING, epoch=Epoch(4))),
    "unknown attempt": encode_frame(replace(GREETING, attempt=AttemptId(99))),
    "another vm": encode_frame(replace(GREETING, vm=VmName("web01"))),
    "a stream that is there": encode_frame(GREETING),
    "no greeting": encode_frame(Abandoned(A, "hello")),
    "garbage": b"\x00\x00\x00\x10" + b"\xc1" * 16,
    "4 GiB": LENGTH.pack(2**32 - 1) + b"x" * 1000,
    "half a frame": encode_frame(GREETING)[:-3],
    "nothing": b"",
}


@pytest.mark.parametrize("first_message", STRANGERS.values(), ids=STRANGERS)
async def test_invalid_connection_to_migration_port_does_not_disturb_migration(
    tmp_path: Path, first_message: bytes
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here, spec_of(8 << 20, Workload("wave", 80_000_000)))
        await connected(here, there, here.vms[VM].spec)
        await rounds(here, there, 1)

        reply = await asyncio.to_thread(answer_to, first_message, there)

        assert reply == b"" or isinstance(decoded(reply), Abandoned)
        here.source.send_round(SendRound(A, 1))
        await here.wait_for(RoundSent)
        await there.wait_for(RoundArrived)
        await switched(here, there, 2)
        assert np.array_equal(pages(here), pages(there))
        assert not any(isinstance(event, PeerLost) for event in (*here.events, *there.events))


async def test_source_can_connect_after_abandoning_partial_handshake(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        there.target.reserve(reserve_order())
        await there.wait_for(ReserveDone)
        for stream in (0, 1):
            first_message = encode_frame(replace(GREETING, stream=stream))
            await asyncio.to_thread(greet_and_leave, first_message, there)

        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while True:  # until the target has noticed
                here.source.connect(connect_order(there))
                if isinstance(await either(here), Connected):
                    break
                here.source.close(A)

        await rounds(here, there, 2)
        assert not any(isinstance(event, PeerLost) for event in there.events)


async def either(machine: Machine) -> object:
    ended = [asyncio.create_task(machine.wait_for(kind)) for kind in (Connected, PeerLost)]
    done, left = await asyncio.wait(ended, return_when=asyncio.FIRST_COMPLETED)
    for task in left:
        task.cancel()
    await asyncio.gather(*left, return_exceptions=True)
    return done.pop().result()


def greet_and_leave(first_message: bytes, machine: Machine) -> None:
    with closing(socket.create_connection((machine.address, machine.target.port))) as sock:
        sock.sendall(first_message)
        assert isinstance(decoded(sock.recv(4096)), StreamAccepted)


# ---- what cannot be done on the target


async def test_reserve_without_enough_memory_fails_and_leaves_no_state(tmp_path: Path) -> None:
    async with machines(tmp_path) as (_, there):
        there.target.reserve(reserve_order(spec_of(8 << 40, Workload("idle"))))

        failed = await there.wait_for(ReserveFailed)

        assert "more memory than this machine has free" in failed.reason
        assert there.vms.get(VM) is None
        assert not there.target.has(A)


async def test_cancelled_reservation_is_released(tmp_path: Path) -> None:
    async with machines(tmp_path) as (_, there):
        there.target.reserve(reserve_order(spec_of(1 << 30, Workload("wave"))))
        await asyncio.sleep(0)
        there.target.close(A)
        await there.vms.destroy(VM)

        assert there.vms.get(VM) is None
        assert not any(isinstance(event, ReserveDone) for event in there.events)


async def test_vm_config_is_written_at_reserve_and_removed_when_worker_dies(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        await connected(here, there)
        configuration, worker = tmp_path / "b" / "vms" / f"{VM}.json", there.vms[VM].worker
        assert configuration.exists()
        assert worker is not None
        assert worker.pid is not None

        os.kill(worker.pid, signal.SIGKILL)
        await there.wait_for(VmFailed)

        assert not configuration.exists()


async def test_storage_that_cannot_be_opened_is_reported_with_its_reason(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        await connected(here, there)
        there.target.open_storage(OpenStorage(A, VM, E))
        await there.wait_for(StorageReady)

        there.vms[VM].spec = replace(there.vms[VM].spec, home=VolumeName("Volume1"))
        there.target.open_storage(OpenStorage(A, VM, E))

        assert f"{VM} needs volume Volume1" in (await there.wait_for(StorageFailed)).reason
        there.target.close_storage(VM)
        await works(here)


async def test_target_with_dead_worker_does_not_report_storage_ready(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await with_guest(here)
        await connected(here, there)
        vm, incoming = there.vms[VM], there.target._attempts[A]
        assert vm.worker is not None
        assert vm.worker.pid is not None
        os.kill(vm.worker.pid, signal.SIGKILL)
        await there.wait_for(VmFailed)

        await there.target._open_storage(OpenStorage(A, VM, E), incoming)

        assert not any(isinstance(event, StorageReady) for event in there.events)
