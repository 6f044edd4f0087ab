"""A coordinator on real sockets in this process, and agents that follow a script."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any, Self

import aiohttp
from pydantic import TypeAdapter

from coordinator.config import CoordinatorConfig, Network
from coordinator.core import CoordinatorCore
from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.derived_models import with_models
from coordinator.io.api.registry import Handlers, routes
from coordinator.io.api.server import application
from coordinator.io.driver import Driver
from coordinator.io.program import serve_http
from coordinator.store.interface import Store
from lab.common import polling
from protocol.auth.io.authenticator import Authenticator
from protocol.errors import PeerUnreachable
from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.io.clock import boottime
from protocol.io.link import Link, open_link, serve_links
from protocol.messages import (
    AttemptAbandoned,
    BlackoutPart,
    ChangeInstallation,
    CommitRequest,
    Decided,
    Ended,
    FromAgent,
    Hello,
    InstallationChanged,
    Measure,
    Migrate,
    Ping,
    Pong,
    Progress,
    ProposeView,
    Reserve,
    Reserved,
    RoundRecord,
    RouteReport,
    StartVm,
    StopVm,
    ViewAcked,
    VmReport,
    VmStarted,
    VmStopped,
    Welcome,
)
from protocol.names import (
    ClusterId,
    Decision,
    Endpoint,
    Epoch,
    Hold,
    Incarnation,
    NetworkName,
    NodeName,
    Step,
    Term,
    Timing,
    ViewNumber,
    VmName,
)
from tests.coordinator.agent import answer_probe, is_join_probe
from tests.coordinator.store.instant_store import InstantStore

WAIT_TIMEOUT_S = 10.0
MANAGEMENT = NetworkName("management")
FIRST = RoundRecord(0, 100, 10, 90 * 4096, 0.01, 5)


@dataclass
class ScriptedAgent:
    """Acts like a healthy agent. Its migrations stall unless `requests_commit` is set."""

    name: str
    requests_commit: bool = True
    cluster: ClusterId | None = None
    term: Term = Term(0)
    view: ViewNumber = ViewNumber(0)
    routes: tuple[RouteReport, ...] = field(default=(), init=False)
    memory_bytes: int = 2**32
    vms: dict[VmName, Epoch] = field(default_factory=dict)
    received: list[Any] = field(default_factory=list)
    link: Link | None = None
    closed: asyncio.Event = field(default_factory=asyncio.Event)
    installation: Installation = DEFAULT_INSTALLATION
    auth: Authenticator | None = None
    storage: Callable[[Any], list[FromAgent]] | None = None
    """What it answers to orders about disks, in tests that are about them."""

    @property
    def incarnation(self) -> Incarnation:
        return Incarnation(f"{self.name}-1")

    def hello(self) -> Hello:
        return Hello(
            node=NodeName(self.name),
            incarnation=self.incarnation,
            cluster=self.cluster,
            highest_term=self.term,
            view=self.view,
            votes=None,
            endpoint=Endpoint(((MANAGEMENT, "127.0.0.1"),), 1, 1),
            memory_bytes=self.memory_bytes,
            tracker="map",
            vms=self.reports(),
            installation=self.installation,
        )

    def reports(self) -> tuple[VmReport, ...]:
        return tuple(VmReport(vm, epoch, True, Hold.NONE, 7, 1e6) for vm, epoch in self.vms.items())

    async def live(self, host: str, port: int) -> None:
        """Connect, say Hello and follow the script until the link ends."""
        self.link = await open_link(host, port, peer="coordinator")
        with contextlib.suppress(PeerUnreachable):
            async with self.link as link:
                if self.auth is not None:
                    await link.authenticate(self.auth, WAIT_TIMEOUT_S)
                await link.send(self.hello())
                async for message in link:
                    self.received.append(message)
                    for answer in self.answers(message):
                        await link.send(answer)
        self.closed.set()

    def answers(self, message: Any) -> list[FromAgent]:
        said = self._answers(message)
        return said if self.storage is None else [*said, *self.storage(message)]

    def _answers(self, message: Any) -> list[FromAgent]:
        me = self.incarnation
        match message:
            case Welcome(cluster, term):
                self.cluster, self.term = cluster, term
                return []
            case ProposeView(cluster, term, view):
                self.view = view.number
                peers = (member.node for member in view.members if member.incarnation != me)
                self.routes = tuple(RouteReport(peer, MANAGEMENT, True) for peer in peers)
                return [ViewAcked(cluster, term, me, view.number)]
            case Ping(cluster, term, seq):
                return [Pong(cluster, term, me, seq, self.view, 1.0, self.routes, self.reports())]
            case Measure() if is_join_probe(message):
                return [answer_probe(message)]
            case StartVm(cluster, term, _, vm, epoch):
                self.vms[vm] = epoch
                return [VmStarted(cluster, term, me, vm, epoch)]
            case StopVm(cluster, term, _, vm, epoch):
                self.vms.pop(vm, None)
                return [VmStopped(cluster, term, me, vm, epoch)]
            case ChangeInstallation(cluster, term, _, request, clustering, ways):
                self.installation = self.installation.with_changes(clustering, dict(ways))
                return [InstallationChanged(cluster, term, me, request, self.installation)]
            case Reserve(cluster, term, _, attempt, vm, epoch):
                return [Reserved(cluster, term, me, attempt, vm, epoch)]
            case Migrate():
                return self._migrates(message)
            case Decided():
                return self._ends(message)
            case _:
                return []

    def _migrates(self, order: Migrate) -> list[FromAgent]:
        said = (order.cluster, order.term, self.incarnation, order.attempt)
        going = Progress(*said, Step.FIRST_ROUND, MANAGEMENT, 100, 100, FIRST)
        if not self.requests_commit:
            return [going]
        return [going, CommitRequest(*said, order.vm, order.epoch)]

    def _ends(self, decided: Decided) -> list[FromAgent]:
        is_source = any(
            isinstance(m, Migrate) and m.attempt == decided.attempt for m in self.received
        )
        committed = decided.decision is Decision.COMMITTED
        if is_source is committed:
            self.vms.pop(decided.vm, None)
        else:
            self.vms[decided.vm] = decided.epoch
        said = (decided.cluster, decided.term, self.incarnation, decided.attempt)
        if not is_source:
            return [Ended(*said, False, decided.decision, (BlackoutPart("resume", 0.004),))]
        parts = (
            BlackoutPart("pause", 0.001),
            BlackoutPart("last pages", 0.002),
            BlackoutPart("commit", 0.003),
        )
        return [Ended(*said, True, decided.decision, parts, True, (FIRST,), "little is left")]

    async def report(self, order: Migrate, pages_sent: int) -> None:
        assert self.link is not None
        said = (order.cluster, order.term, self.incarnation, order.attempt)
        await self.link.send(Progress(*said, Step.ROUND, MANAGEMENT, 1000, pages_sent, None))

    async def give_up(self, order: Migrate, reason: str) -> None:
        assert self.link is not None
        said = (order.cluster, order.term, self.incarnation, order.attempt, order.vm, order.epoch)
        await self.link.send(AttemptAbandoned(*said, True, Step.ROUND, reason))


@dataclass
class Operator:
    """A client of a coordinator's HTTP API that can also connect agents."""

    url: str
    control: tuple[str, int]
    http: aiohttp.ClientSession
    group: asyncio.TaskGroup

    async def get(self, path: str) -> Any:
        return (await self.call("GET", path))[1]

    async def post(self, path: str, **body: Any) -> tuple[int, Any]:
        return await self.call("POST", path, json=body)

    async def call(self, method: str, path: str, **more: Any) -> tuple[int, Any]:
        async with self.http.request(method, f"{self.url}{path}", **more) as answer:
            return answer.status, await answer.json()

    async def until(self, path: str, **fields: Any) -> Any:
        """Poll `path` until it has these fields, and return its body."""

        async def look() -> Any:
            data = await self.get(path)
            return data if isinstance(data, dict) and fields.items() <= data.items() else None

        return await polling.until(f"{path} did not say {fields}", look, WAIT_TIMEOUT_S)

    async def join(self, *agents: ScriptedAgent) -> None:
        """Connect agents, and wait until the coordinator has registered them."""
        for agent in agents:
            self.group.create_task(agent.live(*self.control))
        names = {agent.name for agent in agents}

        async def look() -> bool | None:
            status = await self.get("/status")
            connected = {n["name"] for n in await self.get("/nodes") if n["connected"]}
            return names <= {*status["available"], *connected} or None

        await polling.until(f"{names} were not heard", look, WAIT_TIMEOUT_S)

    async def form(self, *agents: ScriptedAgent, **more: Any) -> None:
        await self.join(*agents)

        async def look() -> Any:
            return (await self.get("/status"))["leader"]

        # Agents may be heard before the coordinator has its term.
        await polling.until("nobody led", look, WAIT_TIMEOUT_S)
        status, body = await self.post(
            "/cluster",
            name="lab",
            nodes=[a.name for a in agents],
            delay_s=0.05,
            threshold=20,
            **more,
        )
        assert status == 201, body

    @contextlib.asynccontextmanager
    async def events(self, query: str = "", **headers: str) -> AsyncIterator["Stream"]:
        async with self.http.get(f"{self.url}/events{query}", headers=headers) as answer:
            assert answer.status == 200, await answer.text()
            yield Stream(answer)


@dataclass
class Bench(Operator):
    """An `Operator` in the same process as the coordinator."""

    driver: Driver
    feed: EventStream


class Stream:
    """Server-sent events, read one by one."""

    def __init__(self, answer: aiohttp.ClientResponse) -> None:
        self._answer = answer

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> tuple[str, Any]:
        kind = ""
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while line := (await self._answer.content.readline()).decode():
                word, _, rest = line.strip().partition(": ")
                if word == "event":
                    kind = rest
                if word == "data":
                    return kind, json.loads(rest)
        raise StopAsyncIteration

    async def next(self, wanted: str) -> Any:
        async for kind, data in self:
            if kind == wanted:
                return data
        raise EOFError(f"the stream ended before {wanted}")


@contextlib.asynccontextmanager
async def coordinator(
    store: Store | None = None, ask_s: float = WAIT_TIMEOUT_S
) -> AsyncIterator[Bench]:
    """Run a whole coordinator, apart from its command line and its database file."""
    store = InstantStore() if store is None else store
    config = CoordinatorConfig(
        lab="lab", leader="here", networks=(Network(MANAGEMENT, "127.0.0.0/8", 3, 1000),)
    )
    core = CoordinatorCore(config, boottime())
    driver = Driver(core, store, "here")
    feed = EventStream(store, driver.snapshot)
    driver.set_observer(feed)
    operations = Handlers(driver, feed, Timing(), ask_s)
    close, api = await serve_http(application(routes(operations), feed), "127.0.0.1", 0)
    try:
        async with (
            await serve_links("127.0.0.1", 0, driver.serve) as server,
            aiohttp.ClientSession() as http,
            asyncio.TaskGroup() as group,
        ):
            telling = group.create_task(feed.run())
            leading = group.create_task(driver.run())
            control = (server.host, server.port)
            yield Bench(f"{api}/api/v1", control, http, group, driver, feed)
            driver.stop()
            await leading
            telling.cancel()
            await server.close()
    finally:
        await close()


def check_shape(kind: Any, body: Any) -> None:
    """Assert that `body` matches its documented schema and has no extra fields."""
    adapter: TypeAdapter[Any] = TypeAdapter(with_models(kind))
    assert adapter.dump_python(adapter.validate_python(body), mode="json") == body


async def form_three_nodes(bench: Bench) -> None:
    await bench.form(*(ScriptedAgent(f"node{n}") for n in (1, 2, 3)))
