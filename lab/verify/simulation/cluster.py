"""A whole cluster in one thread: the real cores on simulated machines, with a simulated network and
store and an invariant checker.
"""

import collections
import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from random import Random

from agent.config import AgentConfig
from coordinator import config as coordinator_config
from coordinator.core import CoordinatorCore
from coordinator.membership.forming import FormCluster
from coordinator.requests import Request, Response
from coordinator.status.snapshot import StatusSnapshot
from lab.verify.simulation.agent import SimAgent
from lab.verify.simulation.coordinator import SimCoordinator
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.invariants.checker import CheckedStore, Checker
from lab.verify.simulation.invariants.storage import StorageChecks
from lab.verify.simulation.net import Network, NetworkNoise
from lab.verify.simulation.node import SimMachine
from lab.verify.simulation.saved import SavedFiles
from lab.verify.simulation.storage.disk_history import DiskHistory
from lab.verify.simulation.storage.ledger import Ledger
from lab.verify.simulation.storage.san import BLOCK_BYTES, SimSan
from lab.verify.simulation.store import RELIABLE, RequestNoise, SimStore
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.witness import SimWitness
from lab.verify.simulation.world import Clock, World
from protocol.codec import decode, encode
from protocol.disks import DiskId
from protocol.installation import Installation
from protocol.messages import FromAgent, Message
from protocol.messages.isos import IsoReport
from protocol.names import (
    PAGE_BYTES,
    AttemptId,
    NetworkName,
    NodeName,
    QuorumMode,
    Step,
    Timing,
    VmName,
    Witness,
    WitnessKind,
)
from protocol.processors import DEFAULT_PROCESSOR, PROCESSORS
from protocol.windows.personalities import Personality

MEMORY_BYTES = 4096 * PAGE_BYTES
LUN_BLOCKS = 1 << 20
MAX_CLOCK_DRIFT = 0.004
DISK_WITNESS = Witness("Cluster Disk 1", WitnessKind.DISK, "/disk")
SHARE_WITNESS = Witness("File Share Witness", WitnessKind.SHARE, "/share")
WITNESS_BY_MODE = {
    QuorumMode.NODE_MAJORITY: None,
    QuorumMode.NODE_AND_DISK: DISK_WITNESS,
    QuorumMode.NODE_AND_SHARE: SHARE_WITNESS,
    QuorumMode.DISK_ONLY: DISK_WITNESS,
}
"""The witness of each quorum mode."""


def random_clock_rates(random: Random, hosts: int) -> tuple[float, ...]:
    """Draw a clock rate for each host, for `SimConfig.clock_rates`."""
    return tuple(1.0 + random.uniform(-MAX_CLOCK_DRIFT, MAX_CLOCK_DRIFT) for _ in range(hosts))


@dataclass(frozen=True, slots=True)
class SimConfig:
    """Configuration of a simulated cluster.

    The defaults have no message loss and no clock drift.
    """

    nodes: tuple[str, ...] = ("node1", "node2", "node3")
    spares: tuple[str, ...] = ()
    """Nodes that run but are not cluster members until an operator adds them."""

    networks: tuple[str, ...] = ("lan",)
    timing: Timing = Timing(2.0, 3)
    clock_rates: tuple[float, ...] = ()
    """Clock rate of each node, then of each coordinator. Missing entries are 1.0."""

    network_noise: NetworkNoise = field(default_factory=NetworkNoise)
    store_noise: RequestNoise = RELIABLE
    pages_per_s: float = 40.0
    """Migration throughput."""

    migration_delay_s: float = 0.0
    """Extra delay of a migration's control stream. Each page stream has a greater multiple."""

    use_codec: bool = False
    """Encode and decode every message, as a real lab does. This slows the simulation."""

    mode: QuorumMode = QuorumMode.NODE_MAJORITY
    witness: Witness | None = None
    """The first witness, in place of the usual one of `mode`. Its path must be that one's."""

    personality: Personality = Personality.R2008
    coordinator_hosts: tuple[str, str] = ("c1", "c2")
    """The host of each of the two coordinators: a node, whose NICs it shares, or a dedicated
    host.
    """

    luns: int = 0
    """Number of shared disks."""

    disks: tuple[tuple[DiskId, int], ...] = ()
    """The id of each shared disk and the size that nodes report for it, in place of `luns`."""

    saves_can_fail: bool = True
    """Whether some saves fail for lack of space."""

    processors: tuple[str, ...] = ()
    """Processor model of each node. Missing entries get the default model."""

    releases: tuple[Personality | None, ...] = ()
    """Release of each node and spare, in a mixed cluster. None and missing ones: `personality`."""

    strict: bool = False
    """Whether the cluster has the features of a strict lab. QuorumGraceTime is in `timing`."""


class SimCluster:
    """All parts of a simulated cluster; the entry point for faults, scenarios and tests."""

    def __init__(self, seed: int, config: SimConfig | None = None) -> None:
        self.config = config or SimConfig()
        self.world = World(seed)
        self.net = Network(self.world, self.config.network_noise)
        self.networks = tuple(NetworkName(name) for name in self.config.networks)
        self.pages_per_s = self.config.pages_per_s
        self.store = CheckedStore()
        self.checker = Checker(self.world, self.store)
        self.checker.on_attempt_opened = self._on_attempt_opened
        self.world.after_event = self.checker.after_event
        self.san: SimSan | None = None
        self.disk_bytes = dict(self.config.disks) or {
            DiskId(f"6{number:031x}"): LUN_BLOCKS * BLOCK_BYTES
            for number in range(1, self.config.luns + 1)
        }
        if self.disk_bytes:
            self.san = SimSan(self.world, tuple(self.disk_bytes), LUN_BLOCKS)
            self._checks = StorageChecks(self.san, self.store, self.checker.vms)
            self._checks.has_key = self._has_key
        self.disk_history = DiskHistory(self.world)
        self.saved = SavedFiles()
        self.delayed: collections.Counter[str] = collections.Counter()
        """Number of calls delayed by a freeze, by node or coordinator name.

        The key "pages" counts sends at reduced bandwidth.
        """

        self.steps: dict[AttemptId, Step] = {}
        """The latest step that each attempt has reached."""

        self.past_pause: set[AttemptId] = set()
        self.on_step: list[Callable[[Step, AttemptId], None]] = []
        self.is_verbose = False
        self.is_coordinator_everywhere = False
        """Whether a node reaches the coordinator without its links, as it does its own cluster
        service on Windows.
        """

        self._names = [NodeName(n) for n in (*self.config.nodes, *self.config.spares)]
        clocks = self._clocks()
        processor_names = itertools.chain(
            self.config.processors, itertools.repeat(DEFAULT_PROCESSOR.name)
        )
        self.machines = {
            name: SimMachine(self, name, next(clocks), MEMORY_BYTES, PROCESSORS[processor])
            for name, processor in zip(self._names, processor_names, strict=False)
        }
        for machine, release in zip(self.machines.values(), self.config.releases, strict=False):
            machine.config = replace(machine.config, installation=Installation(personality=release))
        self.checker.machines = self.machines
        self.checker.expected_members = {NodeName(name) for name in self.config.nodes}
        self.coordinators = {
            name: SimCoordinator(self, name, home, next(clocks), self._new_store_client(name))
            for name, home in zip(("c1", "c2"), self.config.coordinator_hosts, strict=True)
        }
        self.witnesses: dict[str, SimWitness] = {}
        for witness in (DISK_WITNESS, SHARE_WITNESS):
            self.add_witness(witness.path)
        for machine in self.machines.values():
            self.net.listen(machine.node, self._receiver(machine))

    def add_witness(self, path: str) -> SimWitness:
        witness = self.witnesses[path] = SimWitness(self.world, self.net, path)
        self.checker.votes.watch(witness)
        return witness

    @property
    def storage_checks(self) -> StorageChecks:
        assert self.san is not None, "this lab has no shared disks"
        return self._checks

    def find_ledger(self, worker: SimWorker) -> Ledger | None:
        """Return the ledger of a live worker, or None."""
        for machine in self.machines.values():
            if machine.agent is not None and worker in machine.workers:
                return machine.agent.vms.ledger(worker.vm)
        return None

    def _has_key(self, disk: DiskId, incarnation: str) -> bool:
        """Return whether the incarnation is running and still has a key registered on the disk."""
        for machine in self.machines.values():
            agent = machine.agent
            if agent is not None and agent.incarnation == incarnation and agent.disks is not None:
                assert self.san is not None
                keys = self.san.units.units[self.san.lun_of[disk]].reservations.keys
                return any(nexus in keys for nexus in agent.disks.initiator.nexuses)
        return False

    @property
    def hosts(self) -> list[str]:
        """Everything that has NICs: the nodes and the coordinators' hosts."""
        return list(dict.fromkeys([*self.machines, *self.config.coordinator_hosts]))

    # ---- hardware, which `TopologyCluster` takes from a topology

    def configure_agent(self, default: AgentConfig) -> AgentConfig:
        return default

    def network_configs(self) -> tuple[coordinator_config.Network, ...]:
        return tuple(
            coordinator_config.Network(
                name, f"10.0.{index}.0/24", 3 if index == 0 else 1, 1000 * (index + 1)
            )
            for index, name in enumerate(self.networks)
        )

    def networks_of(self, host: str) -> tuple[NetworkName, ...]:
        """Return the networks on which a node or a coordinator's host has a NIC."""
        return self.networks

    def inspect_iso(self, node: NodeName, iso: str) -> IsoReport:
        """Report every ISO as readable: there are no real files."""
        return IsoReport(iso)

    def on_links_changed(self) -> None:
        """Called when a link to a network has failed or healed."""

    def address(self, node: NodeName, network: NetworkName) -> str:
        """Return the IP address of `node` on `network`.

        The last octet is the node's position, from 1.
        """
        host = self._names.index(node) + 1
        return f"10.0.{self.networks.index(network)}.{host}"

    def node_at(self, address: str) -> NodeName:
        return self._names[int(address.rpartition(".")[2]) - 1]

    def _clocks(self) -> Iterator[Clock]:
        random = self.world.stream("clocks")
        rates = itertools.chain(self.config.clock_rates, itertools.repeat(1.0))
        return (Clock(self.world, rate, random.uniform(1000.0, 100_000.0)) for rate in rates)

    def _new_store_client(self, name: str) -> SimStore:
        random = self.world.stream(f"store {name}")
        return SimStore(self.store, random, self.world.after, self.config.store_noise)

    def _receiver(self, machine: SimMachine) -> Callable[[str, object], None]:
        def receive(network: str, message: object) -> None:
            if machine.agent is not None:
                machine.agent.on_datagram(NetworkName(network), message)

        return receive

    # ---- lifecycle

    def start(self, coordinator: str = "c1") -> None:
        """Start one coordinator and all machines, form a cluster of all nodes but the spares, and
        run until the first view is committed.
        """
        self.coordinators[coordinator].start()
        for machine in self.machines.values():
            machine.start()
        config = self.config
        form = FormCluster(
            "lab",
            tuple(map(NodeName, config.nodes)),
            config.timing,
            config.mode,
            config.witness or WITNESS_BY_MODE[config.mode],
            config.personality,
        )
        for _ in range(60):
            self.run(1.0)
            if self.checker.view is None:
                self.submit(form)
            elif not self.checker.problems():
                return
        raise AssertionError(f"the cluster did not form: {self.checker.problems()}")

    def run(self, seconds: float) -> None:
        self.world.run(self.world.now + seconds)

    def settle(self, within_s: float) -> list[str]:
        """Run until the cluster has recovered, for at most `within_s`.

        Return the remaining problems.
        """
        until_s = self.world.now + within_s
        self.world.run_while(lambda: bool(self.checker.problems()), until_s)
        return self.checker.problems()

    def submit(self, request: Request, on_answer: Callable[[Response], None] | None = None) -> bool:
        """Submit an operator request, to the leader if it runs.

        Return False if no coordinator is running and unfrozen.
        """
        for name in sorted(self.coordinators, key=lambda name: name != self.leader):
            process = self.coordinators[name].process
            if process is not None and not process.frozen:
                process.submit(request, on_answer or _ignore)
                return True
        return False

    def witness_holder(self, witness: Witness | None) -> str:
        """Return the node that holds the witness, or "" if none does."""
        if witness is None or self.witnesses[witness.path].is_down:
            return ""
        record = self.witnesses[witness.path].record
        return "" if record is None or not record.holder else str(record.node)

    def unjoined_nodes(self) -> list[NodeName]:
        """Return the nodes that have no row in the store."""
        return [node for node in self.machines if self.store.get(f"node/{node}").value is None]

    def ensure_coordinator(self, name: str) -> None:
        """Start coordinator `name` unless a coordinator is already running, as a supervisor
        would.
        """
        if all(coordinator.process is None for coordinator in self.coordinators.values()):
            self.coordinators[name].start()

    @property
    def leader(self) -> str:
        """The coordinator that took the latest term."""
        row = self.store.get("term")
        return "c1" if row.value is None else str(row.value["leader"])

    @property
    def core(self) -> CoordinatorCore:
        """The core of the leader, whose process must be running."""
        process = self.coordinators[self.leader].process
        assert process is not None, "the leader is not running"
        return process.core

    # ---- hooks for the simulated processes

    def round_trip(self, message: Message) -> Message:
        """Return `message` as the receiver gets it: after a codec round trip, if that is
        enabled.
        """
        if not self.config.use_codec:
            return message
        received = decode(encode(message))
        if received != message:
            raise Violation(
                "I31", f"a message changed in the codec: sent {message}, received {received}"
            )
        return received

    def current_pages_per_s(self) -> float:
        """Return the current throughput in pages per second, and count the send if bandwidth is
        limited.
        """
        if self.pages_per_s < self.config.pages_per_s:
            self.delayed["pages"] += 1
        return self.pages_per_s

    def on_agent_message(self, agent: SimAgent, message: FromAgent) -> None:
        self.checker.on_agent_message(agent.node, agent.incarnation, message)

    def _on_attempt_opened(self, attempt: AttemptId) -> None:
        self.mark_step(Step.ADMISSION, attempt)

    def current_attempt(self, vm: VmName) -> AttemptId | None:
        return self.checker.current_attempt(vm)

    def mark_step(self, step: Step, attempt: AttemptId | None) -> None:
        """Record that an attempt has reached `step` and call the `on_step` hooks."""
        if attempt is None or self.steps.get(attempt) is step:
            return
        self.steps[attempt] = step
        if step is Step.PAUSE:
            self.past_pause.add(attempt)
        self.log_verbose(f"attempt {attempt}: {step.description} ({step.value})")
        for call in list(self.on_step):
            call(step, attempt)

    def log(self, text: str) -> None:
        self.world.write_log(text)

    def log_verbose(self, text: str) -> None:
        if self.is_verbose:
            self.world.write_log(f"  {text}")


ClusterHook = Callable[[SimCluster], None]
"""A hook that receives a new cluster before it starts."""


def no_hook(_: SimCluster) -> None:
    """Do nothing; the default `ClusterHook`."""


def _ignore(_: object) -> None:
    pass


def other_coordinator(coordinator: str) -> str:
    return "c2" if coordinator == "c1" else "c1"


def answering_coordinator(cluster: SimCluster) -> tuple[SimCoordinator, StatusSnapshot] | None:
    """Return the coordinator of the latest term and its status, if its API would answer."""
    coordinator = cluster.coordinators[cluster.leader]
    process = coordinator.process
    if process is None or process.frozen or not process.core.is_loaded:
        return None
    return coordinator, process.core.snapshot(lazy=True)
