"""A complete in-process agent, driven by a scripted coordinator."""

import asyncio
import contextlib
import os
import signal
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from pathlib import Path
from typing import TypeVar

import pytest

from agent.actions import Action, SendToCoordinator
from agent.config import AgentConfig
from agent.io.driver import Driver
from agent.io.state_dir import StateFolder
from agent.validation.io.connectivity import ECHOES
from agent.vm.io.fork_server import ForkServer
from lab.process.procfs import descendants, stat
from protocol.errors import NotReady
from protocol.io.link import Link, serve_links
from protocol.messages import (
    Hello,
    Ping,
    Pong,
    ProposeView,
    StartVm,
    StopVm,
    ToAgent,
    ViewAcked,
    VmStarted,
    VmStopped,
    Welcome,
    WitnessStatus,
)
from protocol.messages.validations import Measure, Peer, ProbePeers
from protocol.names import (
    ClusterId,
    Endpoint,
    Epoch,
    Incarnation,
    Member,
    NetworkName,
    NodeName,
    QuorumMode,
    Term,
    Timing,
    View,
    ViewNumber,
    VmName,
    VmSpec,
    VoteConfig,
    Witness,
    WitnessKind,
    WitnessState,
    Workload,
)
from tests.agent.io.machine import TRACKER, spec_of

WAIT_TIMEOUT_S = 20.0
HOST, THERE = "127.88.7.1", "127.88.7.250"
LAN = NetworkName("lan")
CLUSTER, TERM, NODE, VM = ClusterId("c"), Term(1), NodeName("node1"), VmName("sql01")
OTHER = Member(NodeName("node2"), Incarnation("node2-x"), Endpoint(((LAN, "127.88.7.2"),), 9, 9))
VOTES = VoteConfig(1, ((NODE, 1),))
TIMING = Timing(0.05, 4, grace_s=30.0)
BUSY = spec_of(16 << 20, Workload("wave", 20_000_000))
LARGE = spec_of(1 << 30, Workload("wave"))
MessageT = TypeVar("MessageT")


class Coordinator:
    """A scripted coordinator. `life` is the incarnation of the latest Hello."""

    def __init__(self) -> None:
        self.links: asyncio.Queue[Link] = asyncio.Queue()
        self.link: Link
        self.hello: Hello

    async def serve(self, link: Link) -> None:
        self.links.put_nowait(link)
        await asyncio.Event().wait()

    @property
    def incarnation(self) -> Incarnation:
        return self.hello.incarnation

    async def meet(self) -> Hello:
        """Accept the next link and return its Hello."""
        self.link = await asyncio.wait_for(self.links.get(), WAIT_TIMEOUT_S)
        self.hello = await self.wait_for(Hello)
        return self.hello

    async def send(self, *messages: ToAgent) -> None:
        for message in messages:
            await self.link.send(message)

    async def wait_for(self, kind: type[MessageT]) -> MessageT:
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while not isinstance(message := await self.link.receive(), kind):
                pass
            return message

    async def lead(self, number: int = 1, votes: VoteConfig = VOTES) -> None:
        """Welcome the agent and install a view in which it is the only member."""
        await self.send(Welcome(CLUSTER, TERM, self.incarnation, TIMING))
        me = Member(NODE, self.incarnation, self.hello.endpoint)
        await self.send(ProposeView(CLUSTER, TERM, View(ViewNumber(number), (me,), votes)))
        assert (await self.wait_for(ViewAcked)).view == number

    async def pong(self, fits: Callable[[Pong], bool]) -> Pong:
        """Ping until a Pong satisfies `fits`."""
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while True:
                await self.send(Ping(CLUSTER, TERM, 1))
                if fits(pong := await self.wait_for(Pong)):
                    return pong

    def start(self, epoch: int = 1, spec: VmSpec = BUSY) -> StartVm:
        return StartVm(CLUSTER, TERM, self.incarnation, VM, Epoch(epoch), spec)

    def leave_out(self, number: int) -> ProposeView:
        return ProposeView(CLUSTER, TERM, View(ViewNumber(number), (OTHER,), VOTES))


class Agent:
    def __init__(
        self, folder: Path, coordinator: tuple[str, str, int], driver: type[Driver] = Driver
    ) -> None:
        self.state = StateFolder(folder)
        self.warm = ForkServer.fork()
        self.driver = driver(self.state, self.warm, TRACKER, {LAN: HOST}, [coordinator])
        self.stop = asyncio.Event()

    async def begin(self) -> None:
        beats, migrations = await self.driver.listen(0, 0)
        config = AgentConfig(
            node=NODE, endpoint=Endpoint(((LAN, HOST),), beats, migrations), memory_bytes=4 << 30
        )
        self.running = asyncio.create_task(self.driver.run(config, self.stop))

    @property
    def workers(self) -> int:
        warm = stat(self.warm.pid)
        assert warm is not None
        return len(descendants(warm.process))

    async def no_worker_left(self) -> None:
        """Wait until no worker is left; one cancelled while forking exits a bit later."""
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while self.workers:  # noqa: ASYNC110 - a process that ends sets no event
                await asyncio.sleep(0)

    async def end(self) -> None:
        self.stop.set()
        await self.ended()

    async def ended(self) -> None:
        try:
            await asyncio.wait_for(self.running, WAIT_TIMEOUT_S)
        finally:
            await self.no_worker_left()
            self.warm.close()
            self.state.close()


@contextlib.asynccontextmanager
async def led(tmp_path: Path) -> AsyncIterator[tuple[Agent, Coordinator]]:
    coordinator = Coordinator()
    async with await serve_links(THERE, 0, coordinator.serve) as server:
        agent = Agent(tmp_path, (HOST, THERE, server.port))
        await agent.begin()
        try:
            await coordinator.meet()
            await coordinator.lead()
            yield agent, coordinator
        finally:
            await agent.end()


async def test_a_vm_runs_is_reported_and_is_stopped(tmp_path: Path) -> None:
    async with led(tmp_path) as (agent, coordinator):
        await coordinator.send(coordinator.start())
        assert (await coordinator.wait_for(VmStarted)).epoch == 1
        assert agent.workers == 1
        while True:
            await coordinator.send(Ping(CLUSTER, TERM, 1))
            (report,) = (await coordinator.wait_for(Pong)).vms
            if report.running and report.steps > 0 and report.dirty_bytes_per_s:
                break

        await coordinator.send(StopVm(CLUSTER, TERM, coordinator.incarnation, VM, Epoch(1)))
        assert (await coordinator.wait_for(VmStopped)).epoch == 1
        assert agent.workers == 0


async def test_stop_does_not_wait_for_the_probe_of_a_silent_peer(tmp_path: Path) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind((THERE, 0))
        silent.setblocking(False)
        endpoint = Endpoint(((LAN, THERE),), silent.getsockname()[1], 0)
        probe = ProbePeers((Peer(OTHER.node, endpoint),))
        async with led(tmp_path) as (_, coordinator):
            await coordinator.send(Measure(CLUSTER, TERM, coordinator.incarnation, 1, probe))
            await asyncio.get_running_loop().sock_recv(silent, 1500)

        echoes = 1
        with contextlib.suppress(BlockingIOError):
            while silent.recv(1500):
                echoes += 1

    assert echoes < ECHOES


async def test_disk_only_quorum_runs_guest_only_while_node_holds_disk(
    tmp_path: Path,
) -> None:
    disk = Witness("Cluster Disk 1", WitnessKind.DISK, str(tmp_path / "disk"))
    (tmp_path / "disk").mkdir()
    votes = VoteConfig(1, ((NODE, 0),), QuorumMode.DISK_ONLY, disk, 1)
    coordinator = Coordinator()
    async with await serve_links(THERE, 0, coordinator.serve) as server:
        agent = Agent(tmp_path / "state", (HOST, THERE, server.port))
        await agent.begin()
        try:
            await coordinator.meet()
            await coordinator.lead(1, votes)
            assert (await coordinator.wait_for(ViewAcked)).with_witness
            await coordinator.send(coordinator.start())
            await coordinator.wait_for(VmStarted)
            pong = await coordinator.pong(lambda pong: pong.vms[0].running)
            assert pong.witness == WitnessStatus(1, WitnessState.HELD, 1, ViewNumber(1))

            (tmp_path / "disk").rename(tmp_path / "away")
            pong = await coordinator.pong(lambda pong: not pong.vms[0].running)
            assert pong.lease_s == 0.0
            (tmp_path / "away").rename(tmp_path / "disk")
            await coordinator.pong(lambda pong: pong.vms[0].running)
        finally:
            await agent.end()


async def test_agent_shutdown_stops_its_vms(tmp_path: Path) -> None:
    async with led(tmp_path) as (agent, coordinator):
        await coordinator.send(coordinator.start())
        await coordinator.wait_for(VmStarted)
        assert agent.workers == 1
    assert agent.running.done()


@pytest.mark.parametrize("spec", [BUSY, LARGE], ids=["running", "being filled"])
async def test_exclusion_from_view_stops_vms_and_starts_empty_incarnation(
    tmp_path: Path, spec: VmSpec
) -> None:
    async with led(tmp_path) as (agent, coordinator):
        first = coordinator.incarnation
        await coordinator.send(coordinator.start(1, spec))
        if spec is BUSY:
            await coordinator.wait_for(VmStarted)
        await coordinator.send(coordinator.leave_out(2))

        hello = await coordinator.meet()

        assert hello.incarnation != first
        assert hello.vms == ()
        assert (hello.cluster, hello.highest_term) == (CLUSTER, TERM)
        await agent.no_worker_left()
        await coordinator.lead(3)
        await coordinator.send(coordinator.start(2))
        assert (await coordinator.wait_for(VmStarted)).epoch == 2
        assert agent.workers == 1


async def test_stop_during_rejoin_ends_agent_without_reconnecting(tmp_path: Path) -> None:
    async with led(tmp_path) as (agent, coordinator):
        await coordinator.send(coordinator.start(1, LARGE), coordinator.leave_out(2))
        await asyncio.sleep(0)
        agent.stop.set()
        await asyncio.wait_for(agent.running, WAIT_TIMEOUT_S)
        await agent.no_worker_left()
        assert coordinator.links.empty()


class Broken(Driver):
    """A driver that raises AssertionError when a VM has started."""

    def _execute_all(self, wanted: Sequence[Action]) -> None:
        for action in wanted:
            match action:
                case SendToCoordinator(VmStarted()):
                    raise AssertionError("a promise was broken")
        super()._execute_all(wanted)


async def test_assertion_failure_ends_agent_and_its_guests(tmp_path: Path) -> None:
    coordinator = Coordinator()
    async with await serve_links(THERE, 0, coordinator.serve) as server:
        agent = Agent(tmp_path, (HOST, THERE, server.port), Broken)
        await agent.begin()
        await coordinator.meet()
        await coordinator.lead()
        await coordinator.send(coordinator.start())

        with pytest.raises(AssertionError, match="a promise was broken"):
            await agent.ended()


async def test_agent_exits_when_fork_server_dies(tmp_path: Path) -> None:
    coordinator = Coordinator()
    async with await serve_links(THERE, 0, coordinator.serve) as server:
        agent = Agent(tmp_path, (HOST, THERE, server.port))
        await agent.begin()
        await coordinator.meet()

        os.kill(agent.warm.pid, signal.SIGKILL)

        with pytest.raises(NotReady, match="can no longer run VMs"):
            await asyncio.wait_for(agent.running, WAIT_TIMEOUT_S)
        agent.warm.close()
        agent.state.close()
