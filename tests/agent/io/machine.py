"""Harness for the agent's I/O layer: real workers, memory and sockets, but no core."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Coroutine
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

from agent.actions import Connect, Reserve
from agent.events import (
    Connected,
    Event,
    PeerMessageReceived,
    ReserveDone,
    RoundArrived,
    SourceConnected,
    VmCreated,
)
from agent.io.clock import boottime
from agent.memory.io.dirty_tracker import choose_tracker
from agent.memory.io.image_cache import ImageCache
from agent.migration.io.source import Source
from agent.migration.io.target import Target
from agent.migration.stream.io.tls_certificate import Credentials
from agent.vm.io.control_block import LeasePage
from agent.vm.io.files import VmStorage
from agent.vm.io.fork_server import ForkServer
from agent.vm.io.registry import VmManager
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.messages import RoundReceived
from protocol.migration_options import MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Endpoint,
    Epoch,
    Fill,
    Hold,
    Incarnation,
    Member,
    NetworkName,
    NodeName,
    VmName,
    VmSpec,
    Workload,
)
from tests.support.needs import skip_without

EventT = TypeVar("EventT")

Orders = tuple[Reserve, Connect]

WAIT_TIMEOUT_S = 20.0
CLUSTER = ClusterId("c")
VM = VmName("sql01")
A = AttemptId(7)
E = Epoch(3)
LAN = NetworkName("migration")
TOKEN = "t" * 32
HERE, THERE = Incarnation("node1-a"), Incarnation("node2-b")
TRACKER, _ = choose_tracker()


def spec_of(memory_bytes: int, workload: Workload, fill: Fill = Fill.RANDOM) -> VmSpec:
    return VmSpec(memory_bytes, workload, fill, seed=7)


WAVE = spec_of(64 << 20, Workload("wave", 80_000_000))


class Machine:
    """One agent's I/O layer. Its events are queued until a test asks for them."""

    def __init__(
        self,
        address: str,
        folder: Path,
        storage: VmStorage | None = None,
        tracker: str = TRACKER,
        kept_bytes: int = 0,
        node_bytes: int = 4 << 30,
        more: dict[NetworkName, str] | None = None,
        auth: Authenticator = NO_SECRET,
    ) -> None:
        self.warm = ForkServer.fork()
        self.lease = LeasePage.create()
        self.lease.end_s = boottime() + 1000
        self.events: list[Event] = []
        self.jobs: set[asyncio.Task[None]] = set()
        self.failures: list[BaseException] = []
        self._news = asyncio.Event()
        addresses = {LAN: address, **(more or {})}
        self.address = address
        self.storage = storage or VmStorage(folder / "vms")
        self.kept = ImageCache(kept_bytes, node_bytes, self.feed)
        self.vms = VmManager(
            self.warm, self.lease, tracker, self.storage, self.feed, self.spawn, kept=self.kept
        )
        self.credentials = Credentials()
        self.source = Source(self.vms, addresses, self.feed, self.spawn, self.credentials, auth)
        self.target = Target(self.vms, self.storage, self.feed, self.spawn, self.credentials, auth)
        self.target.listen(addresses, 0)
        self.accepting = asyncio.create_task(self.target.accept())

    def feed(self, event: Event) -> None:
        if isinstance(event, RoundArrived) and self.target.has(event.attempt):
            # The target's core would do this, and the source waits for it.
            self.target.send(event.attempt, RoundReceived(event.attempt, event.round, event.pages))
        if isinstance(event, PeerMessageReceived) and isinstance(event.message, RoundReceived):
            return
        self.events.append(event)
        self._news.set()

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        job = asyncio.create_task(work)
        self.jobs.add(job)
        job.add_done_callback(self._ended)
        return job

    def _ended(self, job: asyncio.Task[None]) -> None:
        self.jobs.discard(job)
        if not job.cancelled() and (failure := job.exception()) is not None:
            self.failures.append(failure)

    async def wait_for(self, kind: type[EventT]) -> EventT:
        """Wait for the next event of this type, leaving other events queued."""
        try:
            async with asyncio.timeout(WAIT_TIMEOUT_S):
                while True:
                    for event in self.events:
                        if isinstance(event, kind):
                            self.events.remove(event)
                            return event
                    self._news.clear()
                    await self._news.wait()
        except TimeoutError:
            raise AssertionError(f"no {kind.__name__} came, but {self.events}") from None

    def forget(self, kind: type[EventT]) -> None:
        """Discard queued events of this type."""
        self.events[:] = [event for event in self.events if not isinstance(event, kind)]

    @property
    def member(self) -> Member:
        endpoint = Endpoint(((LAN, self.address),), 1, self.target.port)
        return Member(NodeName("node2"), THERE, endpoint)

    async def close(self) -> None:
        """Shut down like an agent. A failed job would end the agent, so it fails the test."""
        self.accepting.cancel()
        await asyncio.gather(self.accepting, return_exceptions=True)
        self.target.stop_listening()
        await self.source.close_all()
        await self.target.close_all()
        await self.vms.destroy_all()
        await self.kept.drop_all()
        while self.jobs:
            await asyncio.wait(self.jobs)
        self.warm.close()
        self.lease.close()
        assert self.failures == []


@contextlib.asynccontextmanager
async def machines(tmp_path: Path) -> AsyncIterator[tuple[Machine, Machine]]:
    """A source and a target."""
    here, there = Machine("127.88.1.1", tmp_path / "a"), Machine("127.88.1.2", tmp_path / "b")
    try:
        yield here, there
    finally:
        await here.close()
        await there.close()


async def with_guest(machine: Machine, spec: VmSpec = WAVE, vm: VmName = VM) -> None:
    machine.vms.create(vm, E, spec, Hold.NONE)
    await machine.wait_for(VmCreated)


def reserve_order(spec: VmSpec = WAVE, attempt: AttemptId = A, epoch: Epoch = E) -> Reserve:
    return Reserve(CLUSTER, attempt, VM, epoch, Epoch(epoch + 1), spec, HERE, THERE, TOKEN)


def connect_order(there: Machine, attempt: AttemptId = A, epoch: Epoch = E) -> Connect:
    return Connect(
        CLUSTER, attempt, VM, epoch, HERE, there.member, (LAN,), TOKEN, MigrationOptions(streams=2)
    )


def encrypted(reserve: Reserve, connect: Connect, here: Machine, there: Machine) -> Orders:
    """Return the orders with encryption on and each peer's certificate set."""
    skip_without("openssl", "openssl")
    transfer_options = replace(connect.options, encrypted=True)
    return (
        replace(reserve, certificate=here.credentials.certificate),
        replace(connect, certificate=there.credentials.certificate, options=transfer_options),
    )


async def connected(
    here: Machine,
    there: Machine,
    spec: VmSpec = WAVE,
    attempt: AttemptId = A,
    epoch: Epoch = E,
    *,
    is_encrypted: bool = False,
) -> None:
    """Reserve the target and connect the source (steps S3 and S4)."""
    reserve, connect = reserve_order(spec, attempt, epoch), connect_order(there, attempt, epoch)
    if is_encrypted:
        reserve, connect = encrypted(reserve, connect, here, there)
    there.target.reserve(reserve)
    await there.wait_for(ReserveDone)
    here.source.connect(connect)
    await there.wait_for(SourceConnected)
    assert (await here.wait_for(Connected)).network == LAN
