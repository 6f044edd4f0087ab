"""Post-copy between two machines: a guest that runs before its pages are there."""

import asyncio
import contextlib
import os
import select
import socket
from pathlib import Path

import numpy as np
import pytest

from agent.events import (
    GuestPaused,
    VmDestroyed,
)
from agent.guests import check_wave
from agent.migration.postcopy import wire
from agent.migration.postcopy.events import (
    DiscardPages,
    PagesDiscarded,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
    PostcopyServed,
)
from protocol.codec import encode_frame
from protocol.io.kernel import pidfd_open
from protocol.messages import PageRequest, PostcopyHello
from protocol.names import AttemptId, Epoch, Hold, Workload
from tests.agent.io.machine import (
    CLUSTER,
    HERE,
    THERE,
    TOKEN,
    VM,
    WAIT_TIMEOUT_S,
    A,
    E,
    Machine,
    machines,
    spec_of,
)
from tests.support.agent.migration_drivers import answer_to, decoded, pages, steps, until, works
from tests.support.agent.postcopy_target import (
    GREETING,
    NEXT,
    batch,
    copied,
    needs_kernel,
    pulled_whole,
    resumed,
    switched,
)
from tests.support.needs import needs_program


@needs_kernel
@pytest.mark.parametrize(
    "is_encrypted",
    [False, pytest.param(True, marks=needs_program("openssl", "openssl"))],
    ids=["in the clear", "encrypted"],
)
@pytest.mark.parametrize("most_pages", [0, 1_000_000], ids=["named late", "sent late"])
async def test_guest_resumes_with_missing_pages_and_memory_ends_consistent(
    tmp_path: Path, is_encrypted: bool, most_pages: int
) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, is_encrypted=is_encrypted)
        missing = await switched(here, there, most_pages=most_pages)
        assert missing > 100

        await resumed(here, there)
        await works(there)
        await there.wait_for(PostcopyDone)

        served = (await here.wait_for(PostcopyServed)).record
        assert served.round == 1
        assert served.pages > missing, "the registers travel in any case"
        assert served.guest_wait_s is not None, "the target sends receipts"
        assert bool(served.guest_wait_s) == bool(served.faulted_pages)
        await works(there)
        there.vms.set_holds(VM, NEXT, Hold.OPERATOR)
        paused = await there.wait_for(GuestPaused)
        assert paused.steps > steps(here)
        assert check_wave(pages(there)) is None


@needs_kernel
async def test_postcopy_works_with_every_page_missing_except_registers(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(16 << 20, Workload("wave", 80_000_000)))
        outgoing = here.source._attempts[A]
        assert outgoing.dirty is not None
        outgoing.dirty.remaining = outgoing.dirty.begin(
            0, is_last=True
        )  # as if no round had been sent
        missing = await switched(here, there)
        assert missing == (16 << 20) // 4096 - 1

        await resumed(here, there)
        await pulled_whole(there)


@needs_kernel
async def test_postcopy_completes_after_source_reconnects(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there)
        await switched(here, there)
        serving = here.source._attempts[A].postcopy
        assert serving is not None
        assert serving._sock is not None
        gate = Gate(there)
        gate.shut()
        serving._sock.shutdown(socket.SHUT_RDWR)
        await here.wait_for(PostcopyDisconnected)

        await resumed(here, there)
        assert (await there.wait_for(PostcopyDisconnected)).left_pages > 100
        worker = there.vms[VM].worker
        assert worker is not None
        gate.open()

        await there.wait_for(PostcopyConnected)
        await pulled_whole(there)


def is_asleep(pid: int | None) -> bool:
    """Whether a process waits in the kernel."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] in "SD"


class Gate:
    """Makes the target refuse new connections while it is shut."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    def shut(self) -> None:
        self._machine.target._pending_handshakes += 1000

    def open(self) -> None:
        self._machine.target._pending_handshakes -= 1000


@needs_kernel
async def test_source_loss_blocks_guest_instead_of_supplying_zero_pages(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there)
        missing = await switched(here, there)
        closing = here.source.close(A)
        assert closing is not None
        await closing

        await resumed(here, there)
        broke = await there.wait_for(PostcopyDisconnected)
        worker = there.vms[VM].worker
        assert worker is not None
        assert broke.left_pages == missing
        closing = there.target.close(A)
        assert closing is not None
        await closing
        assert worker.pid is not None
        await until(lambda: is_asleep(worker.pid))
        held = os.fstat(worker.memory.fd).st_blocks * 512
        assert held <= worker.memory.memory_bytes - missing * 4096, "nobody was given a zero page"
        await there.vms.destroy(VM)
        await there.wait_for(VmDestroyed)


@needs_kernel
async def test_guest_blocked_on_missing_page_exits_with_its_agent(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there)
        await switched(here, there)
        closing = here.source.close(A)
        assert closing is not None
        await closing
        await resumed(here, there)
        worker = there.vms[VM].worker
        assert worker is not None
        assert worker.pid is not None
        await until(lambda: is_asleep(worker.pid))
        waits = pidfd_open(worker.pid)

        there.warm.close()  # as the kernel does when the agent's process is gone

        assert select.select([waits], [], [], WAIT_TIMEOUT_S)[0], "the worker lives on"
        os.close(waits)


@needs_kernel
@pytest.mark.parametrize("is_message_lost", [False, True])
async def test_target_abort_is_reported_to_source_as_final(tmp_path, is_message_lost):
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(256 << 20, Workload("wave", 400_000_000)))
        await switched(here, there)
        there.target.fetch_pages(A)
        await there.wait_for(PostcopyConnected)
        if is_message_lost:
            there.target._attempts[A].postcopy._shutdown_socket()
        closing = there.target.close(A)
        assert closing is not None
        await closing

        while not (broke := await here.wait_for(PostcopyDisconnected)).is_final:
            pass
        assert "aborted" in broke.reason


async def test_an_idle_vm_gets_its_pages_without_a_worker(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(8 << 20, Workload("idle")))
        outgoing = here.source._attempts[A]
        assert outgoing.dirty is not None
        outgoing.dirty.remaining = outgoing.dirty.begin(0, is_last=True)
        assert await switched(here, there) == (8 << 20) // 4096 - 1

        await resumed(here, there)
        await there.wait_for(PostcopyDone)
        assert np.array_equal(pages(here), pages(there))


async def test_postcopy_respects_network_rate_limit(tmp_path: Path) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(8 << 20, Workload("idle")))
        outgoing = here.source._attempts[A]
        assert outgoing.dirty is not None
        assert outgoing.order is not None
        outgoing.dirty.remaining = outgoing.dirty.begin(0, is_last=True)
        await switched(here, there, tuple((name, 40_000_000) for name in outgoing.order.networks))

        await resumed(here, there)
        await there.wait_for(PostcopyDone)
        served = (await here.wait_for(PostcopyServed)).record
        assert served.seconds > 0.15, "8 MiB at 40 MB/s"


async def test_discard_without_userfaultfd_is_refused(
    tmp_path: Path,
) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there)
        worker = there.vms[VM].worker
        assert worker is not None
        taken = worker.faults()  # as on a kernel that has no such watch
        there.target.discard(DiscardPages(A, 8, b"\xff"))
        there.target.finish_discard(A)

        counted = await there.wait_for(PagesDiscarded)
        assert "Linux 6.7" in counted.reason
        if taken is not None:
            taken.close()


@pytest.mark.parametrize("bad", [(4, b"\xff"), (-8, b"\xff"), (0, b"\xff" * 9), (8, b"\xff" * 8)])
async def test_invalid_discard_bitmap_is_reported(tmp_path: Path, bad: tuple[int, bytes]) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(64 * 4096, Workload("wave", 1_000_000)))
        there.target.discard(DiscardPages(A, *bad))
        there.target.finish_discard(A)

        counted = await there.wait_for(PagesDiscarded)
        assert "map" in counted.reason


LIES = {
    "a page that was changed": (batch(flip=-1)[:-1] + b"x", "checksum"),
    "a number that was changed": (batch(flip=wire.HEADER_BYTES), "checksum"),
    "a page behind the last": (batch(page=64 << 20), "the VM has"),
    "another attempt": (batch(AttemptId(8)), "pages of attempt 8"),
    "no batch": (b"\x00" * wire.HEADER_BYTES, "magic"),
    "an end in the middle": (batch()[:-5], "closed by the peer"),
}


@needs_kernel
@pytest.mark.parametrize(("first_message", "why"), LIES.values(), ids=LIES)
async def test_invalid_batch_disconnects_without_delivering_pages(
    tmp_path: Path, first_message: bytes, why: str
) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there)
        missing = await switched(here, there)
        closing = here.source.close(A)
        assert closing is not None
        await closing
        await resumed(here, there)
        await there.wait_for(PostcopyDisconnected)

        with socket.create_connection((there.address, there.target.port)) as sock:
            sock.sendall(encode_frame(GREETING))
            await there.wait_for(PostcopyConnected)
            with contextlib.suppress(OSError):  # it hangs up as soon as it has seen the lie
                sock.sendall(first_message)
                sock.shutdown(socket.SHUT_WR)
            broke = await there.wait_for(PostcopyDisconnected)

        assert why in broke.reason
        assert broke.left_pages == missing


STRANGERS = {
    "wrong token": encode_frame(PostcopyHello(CLUSTER, A, VM, E, HERE, THERE, "x" * 32)),
    "wrong epoch": encode_frame(PostcopyHello(CLUSTER, A, VM, Epoch(4), HERE, THERE, TOKEN)),
    "no greeting": encode_frame(PageRequest(A, ())),
}


@pytest.mark.parametrize("first_message", STRANGERS.values(), ids=STRANGERS)
async def test_invalid_postcopy_hello_is_rejected(tmp_path: Path, first_message: bytes) -> None:
    async with machines(tmp_path) as (here, there):
        await copied(here, there, spec_of(64 * 4096, Workload("wave", 1_000_000)))

        reply = await asyncio.to_thread(answer_to, first_message, there)

        assert reply == b"" or type(decoded(reply)).__name__ == "Abandoned"
