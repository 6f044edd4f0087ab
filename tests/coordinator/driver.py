"""A coordinator core with an in-memory store and scripted agents; delivery is synchronous."""

import collections
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from coordinator.actions import Action, Answer, CloseLink, ReadRows, Send, TakeTerm, Transact
from coordinator.core import CoordinatorCore
from coordinator.events import (
    AgentMessage,
    Event,
    LinkClosed,
    LinkId,
    RequestId,
    RequestReceived,
    RowsRead,
    TermTaken,
    Tick,
    TxnCompleted,
)
from coordinator.membership.forming import FormCluster
from coordinator.requests import Request, Response
from coordinator.store.interface import Result
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.store import MemoryStore
from protocol.messages import FromAgent
from protocol.names import NodeName, VmName
from tests.coordinator.agent import FakeAgent
from tests.coordinator.builders import TIMING, config, spec


class World:
    """A core, a store and agents. `spoil` can replace the result of a transaction."""

    def __init__(
        self,
        names: str = "abc",
        leader: str = "c1",
        store: MemoryStore | None = None,
        strict: bool = False,
    ):
        self.store = store or MemoryStore()
        self.now = 100.0
        self.core = CoordinatorCore(replace(config(leader), strict=strict), self.now)
        self.inbox: collections.deque[Event] = collections.deque()
        self.answers: dict[int, Response] = {}
        self.actions: list[Action] = []
        self.links: dict[NodeName, LinkId] = {}
        self.agents: dict[NodeName, FakeAgent] = {}
        self.intercept_txn: Callable[[Transact, Callable[[], Result]], Result] | None = None
        self._next_link = 0
        self._requests = 0
        for name in names:
            self.add(NodeName(name))

    # ---- agents and links

    def add(self, name: NodeName) -> FakeAgent:
        def send(message: FromAgent) -> None:
            if name in self.links:
                self.inbox.append(AgentMessage(self.links[name], message))

        self.agents[name] = FakeAgent(name, send)
        return self.agents[name]

    def __getitem__(self, name: str) -> FakeAgent:
        return self.agents[NodeName(name)]

    def connect(self, *names: str) -> None:
        for name in map(NodeName, names or sorted(self.agents)):
            self._next_link += 1
            self.links[name] = LinkId(self._next_link)
            self.inbox.append(AgentMessage(self.links[name], self.agents[name].hello()))
        self.drain()

    def disconnect(self, *names: str) -> None:
        for name in map(NodeName, names):
            link = self.links.pop(name, None)
            if link is not None:
                self.inbox.append(LinkClosed(link, "cut"))
        self.drain()

    def die(self, *names: str) -> None:
        """Disconnect these nodes and stop their heartbeats to all peers."""
        for agent in self.agents.values():
            agent.reachable -= set(map(NodeName, names))
        self.disconnect(*names)

    def make_all_reachable(self) -> None:
        for name, agent in self.agents.items():
            agent.reachable = {other for other in self.agents if other != name}

    # ---- time and events

    def begin(self) -> None:
        self.execute(self.core.begin(self.now))
        self.drain()

    def drain(self) -> None:
        for _ in range(100_000):
            if not self.inbox:
                return
            self.execute(self.core.handle(self.inbox.popleft(), self.now))
        raise AssertionError("it never comes to rest")

    def after(self, seconds: float) -> None:
        end = self.now + seconds
        while self.core.wake_at() <= end:
            self.now = max(self.now, self.core.wake_at())
            self.execute(self.core.handle(Tick(), self.now))
            self.drain()
        self.now = end

    def ask_later(self, body: Request) -> None:
        self._requests += 1
        self.inbox.append(RequestReceived(RequestId(self._requests), body))

    def ask(self, body: Request) -> Response | None:
        self.ask_later(body)
        self.drain()
        return self.answers.get(self._requests)

    def execute(self, actions: tuple[Action, ...]) -> None:
        for action in actions:
            self.actions.append(action)
            match action:
                case TakeTerm(work, at_least):
                    term = self.store.take_term(at_least, "c")
                    self.inbox.append(TermTaken(work, term))
                case ReadRows(work, prefix):
                    rows = self.store.range(prefix, limit=100_000)
                    self.inbox.append(RowsRead(work, rows))
                case Transact(work):
                    self.inbox.append(TxnCompleted(work, self._transact(action)))
                case Send(link, message):
                    for name, at in list(self.links.items()):
                        if at == link:
                            self.agents[name].receive(message)
                case CloseLink(link):
                    for name, at in list(self.links.items()):
                        if at == link:
                            del self.links[name]
                case Answer(request, response):
                    self.answers[request] = response
                case _:
                    pass

    def _transact(self, action: Transact) -> Result:
        def honest() -> Result:
            return self.store.apply(action.txn)

        return honest() if self.intercept_txn is None else self.intercept_txn(action, honest)

    # ---- looking

    def sent(self, kind: type) -> list[Send]:
        return [
            action
            for action in self.actions
            if isinstance(action, Send) and isinstance(action.message, kind)
        ]

    def row(self, key: str) -> dict[str, Any]:
        value = self.store.get(key).value
        assert value is not None, f"there is no row {key}"
        return dict(value)

    def events(self) -> list[int]:
        return [int((r.value or {})["id"]) for r in self.store.range("event/", limit=100_000)]

    def vm(self, name: str) -> dict[str, Any]:
        return next(vm for vm in self.core.snapshot().vms if vm["name"] == name)

    def attempt(self, number: int) -> dict[str, Any]:
        return next(a for a in self.core.snapshot().attempts if a["attempt"] == number)

    def node(self, name: str) -> dict[str, Any]:
        return next(node for node in self.core.snapshot().nodes if node["name"] == name)

    def running(self) -> dict[str, list[str]]:
        return {name: sorted(agent.vms) for name, agent in sorted(self.agents.items())}


def formed(names: str = "abc", strict: bool = False, **agents: Any) -> World:
    """Return a cluster of `names` whose first view is committed."""
    world = World(names, strict=strict)
    for name, changed in agents.items():
        for key, value in changed.items():
            setattr(world[name], key, value)
    world.make_all_reachable()
    world.begin()
    world.connect()
    world.ask(FormCluster("test", tuple(map(NodeName, names)), TIMING))
    world.after(1.0)
    return world


def with_vm(world: World, name: str = "sql01", node: str | None = "a", start: bool = True) -> World:
    at = None if node is None else NodeName(node)
    world.ask(CreateVm(VmName(name), spec(), at, start))
    world.after(2.0)
    return world


def another(world: World, leader: str = "c2") -> World:
    """Return a second coordinator on the same store, with copies of the agents."""
    second = World("", leader, store=world.store)
    second.now = world.now
    for name, agent in world.agents.items():
        copy = replace(agent)

        def send(message: FromAgent, name: NodeName = name) -> None:
            if name in second.links:
                second.inbox.append(AgentMessage(second.links[name], message))

        copy.send = send
        second.agents[name] = copy
    return second
