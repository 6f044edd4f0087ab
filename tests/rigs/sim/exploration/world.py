"""One state of a small cluster: the real cores, the items in flight between them, and the time.

Delivery takes no time. Items arrive in the order in which they were sent, and the clock advances
only when none can be delivered. That defines the one fault-free execution; anything else is a
deviation from it (`deviations.py`). A state can be pickled, which is how the search branches.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from agent.actions import NodeRecord
from agent.config import AgentConfig
from agent.core import AgentCore
from coordinator.config import CoordinatorConfig, Network
from coordinator.core import CoordinatorCore
from coordinator.events import LinkId
from lab.verify.simulation.store import MemoryStore
from protocol.names import (
    PAGE_BYTES,
    Endpoint,
    Incarnation,
    NetworkName,
    NodeName,
    Timing,
)
from tests.rigs.sim.exploration.guests import Guest, Guests

NODES = (NodeName("n1"), NodeName("n2"), NodeName("n3"))
NETWORK = NetworkName("lan")
TIMING = Timing(delay_s=2.0, threshold=2, drift_rate=0.0, grace_s=30.0)
START_TIME_S = 1000.0
"""The initial reading of all clocks.

They do not drift; the proofs and the simulation cover drift.
"""

RECONNECT_DELAY_S = 0.5
RESTART_DELAY_S = 0.5


@dataclass(slots=True)
class ControlLink:
    """A control link between an agent incarnation and a coordinator."""

    node: NodeName
    incarnation: Incarnation
    leader: str
    number: LinkId


@dataclass(slots=True)
class Machine:
    """A node: its persistent state, and its agent while the agent is running."""

    node: NodeName
    disk: NodeRecord = field(default_factory=NodeRecord)
    start_count: int = 0
    core: AgentCore | None = None
    control_link: ControlLink | None = None
    guests: Guests = field(default_factory=Guests)
    frozen_until_s: float = 0.0
    connect_count: int = 0
    starts_at_s: float = float("inf")
    connects_at_s: float = float("inf")


@dataclass(slots=True)
class Coordinator:
    """A coordinator, and its core while that is running."""

    name: str
    core: CoordinatorCore | None = None
    frozen_until_s: float = 0.0
    starts_at_s: float = float("inf")


@dataclass(frozen=True, slots=True)
class Item:
    """A message or event in flight to `to`. `link` is the control link that carries it, or 0."""

    to: str
    incarnation: str
    kind: str
    payload: Any
    link: int = 0
    origin: str = ""


@dataclass(slots=True)
class DelayedItems:
    """Delayed items, which join the end of the queue at `at_s`."""

    at_s: float
    items: tuple[Item, ...]


class World:
    """The complete state. `execution.step` advances it by one event."""

    def __init__(self) -> None:
        self.now = START_TIME_S
        self.store = MemoryStore()
        self.machines = {node: Machine(node) for node in NODES}
        self.coordinators = {name: Coordinator(name) for name in ("c1", "c2")}
        self.queue: list[Item] = []
        self.delayed: list[DelayedItems] = []
        self.links = 0
        self.requests = 0
        self.began_s = START_TIME_S
        """When the scenario began."""

        self.dirty_pages = 0
        """Pages that are dirty at the end of each round. Throughput is one page per second."""

        self.last_running_s = START_TIME_S
        """When a copy of the VM was last seen running."""

        self.checked_view = 0
        """The number of the latest committed view that was checked."""

        self.trail: list[str] = []
        """The deviations so far, which reproduce this state."""

    def alive(self) -> Iterator[Machine]:
        return (machine for machine in self.machines.values() if machine.core is not None)

    def running(self) -> list[str]:
        """Return the incarnations on which a copy of the VM is running."""
        return [
            machine.core.incarnation
            for machine in self.alive()
            if machine.core is not None and machine.guests.is_running(self.now)
        ]

    def running_guests(self) -> Iterator[Guest]:
        for machine in self.alive():
            there = machine.guests.by_vm.values()
            yield from (
                guest for guest in there if machine.guests.is_guest_running(guest, self.now)
            )


def endpoint(node: NodeName) -> Endpoint:
    return Endpoint(((NETWORK, f"10.0.0.{NODES.index(node) + 1}"),), 3343, 6600)


def agent_config(node: NodeName) -> AgentConfig:
    return AgentConfig(node=node, endpoint=endpoint(node), memory_bytes=1024 * PAGE_BYTES)


def coordinator_config(name: str) -> CoordinatorConfig:
    networks = (Network(NETWORK, "10.0.0.0/24", 3, 1000),)
    return CoordinatorConfig(lab="explored", leader=name, networks=networks)
