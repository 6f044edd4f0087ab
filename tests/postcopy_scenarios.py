"""A simulated post-copy with one fault, which may last for good."""

from collections.abc import Callable

from agent.config import Limits
from agent.migration import source_states, target_states
from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks.network_plans import SetMigrationNetworks
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig, answering_coordinator
from lab.verify.simulation.cuts import Cut, paths_between
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.violation import Violation
from protocol.names import NetworkName, NodeName, Timing, Verify, VmName
from tests.rigs.sim.faults.catalog import LAB_FAULTS, NODE_FAULTS, Fault, cut_from_coordinators
from tests.rigs.sim.load import PURE_POST_COPY

VM = VmName("vm1")
SOURCE, TARGET = NodeName("node1"), NodeName("node2")
ENDS = {"source": SOURCE, "target": TARGET}
LAN, MIGRATION = NetworkName("lan"), NetworkName("migration")
PAGES = 64
BOUND_S = 2 * Limits().pull_grace_s + 20
"""The source's patience, and time to notice the silence and to restart the VM."""

MOMENTS = {
    "discard": (SOURCE, source_states.PreparingPostcopy),
    "pause": (SOURCE, source_states.Pausing),
    "commit request": (SOURCE, source_states.AwaitingDecision),
    "source serves": (SOURCE, source_states.ServingPages),
    "target resumes": (TARGET, target_states.Resuming),
    "first page": (TARGET, target_states.FetchingPages),
    "half of the pages": (TARGET, target_states.FetchingPages),
    "last page": (TARGET, target_states.FetchingPages),
}
MISSING_MAX = {"half of the pages": PAGES // 2, "last page": 1}


def _cut_migration_network(*senders: NodeName) -> Callable[[SimCluster], Fault]:
    def make(cluster: SimCluster) -> Fault:
        paths = paths_between(cluster, senders, ENDS.values())
        return Cut(cluster, tuple(path for path in paths if path[0] == MIGRATION))

    return make


def _node_fault(name: str, node: NodeName) -> Callable[[SimCluster], Fault]:
    return lambda cluster: NODE_FAULTS[name](cluster, node)


def _cut_coordinator(*, inbound: bool, outbound: bool) -> Callable[[SimCluster], Fault]:
    def make(cluster: SimCluster) -> Fault:
        hosts, nodes = cluster.config.coordinator_hosts, list(cluster.machines)
        paths = paths_between(cluster, nodes, hosts) if inbound else ()
        return Cut(cluster, paths + (paths_between(cluster, hosts, nodes) if outbound else ()))

    return make


NETWORK_FAULTS = {
    "cut": _cut_migration_network(SOURCE, TARGET),
    "cut to the target": _cut_migration_network(SOURCE),
    "cut to the source": _cut_migration_network(TARGET),
}
END_FAULTS = {
    f"{end}: {name}": _node_fault(name, node)
    for end, node in ENDS.items()
    for name in ("kill", "pause-agent", "isolate", "drop-outbound", "drop-inbound")
}
COORDINATOR_FAULTS = {
    "coordinator: kill": LAB_FAULTS["kill-coordinator"],
    "coordinator: pause": LAB_FAULTS["pause-coordinator"],
    "coordinator: cut": _cut_coordinator(inbound=True, outbound=True),
    "coordinator: drop-inbound": _cut_coordinator(inbound=True, outbound=False),
    "coordinator: drop-outbound": _cut_coordinator(inbound=False, outbound=True),
    "coordinator: cut from the source": lambda cluster: cut_from_coordinators(cluster, SOURCE),
    "coordinator: cut from the target": lambda cluster: cut_from_coordinators(cluster, TARGET),
}
FAULTS = NETWORK_FAULTS | END_FAULTS | COORDINATOR_FAULTS


class PostcopyRun:
    """Three nodes with one migration network, and a pure post-copy that has reached `moment`."""

    def __init__(self, moment: str) -> None:
        config = SimConfig(timing=Timing(1.0, 3), networks=(LAN, MIGRATION))
        self.cluster = cluster = SimCluster(1, config)
        cluster.start()
        cluster.submit(SetMigrationNetworks((MIGRATION,), (LAN,)))
        cluster.submit(CreateVm(VM, wave_vm(30, pages=PAGES), SOURCE, start=True))
        cluster.run(4.0)
        cluster.submit(MigrateVm(VM, TARGET, PURE_POST_COPY, Verify.OFF))
        until_s = cluster.world.now + 10
        while not self._has_reached(moment):
            assert cluster.world.now < until_s, moment
            cluster.run(0.0002)

    def _has_reached(self, moment: str) -> bool:
        node, state_type = MOMENTS[moment]
        machine = self.cluster.machines[node]
        sides = machine.agent.core.attempts.sides.values()
        missing = sum(worker.missing.bit_count() for worker in machine.workers)
        is_there = any(isinstance(side.state, state_type) for side in sides)
        return is_there and missing <= MISSING_MAX.get(moment, PAGES)

    def inject(self, name: str) -> Fault:
        fault = FAULTS[name](self.cluster)
        assert fault.inject(), name
        return fault

    @property
    def status(self):
        return answering_coordinator(self.cluster)[1]

    @property
    def record(self):
        (record,) = self.status.attempts
        return record

    def require_end(self) -> None:
        """Wait until the migration has ended and the guest runs with all its pages."""
        world = self.cluster.world
        until_s = world.now + BOUND_S
        while problem := self._problem():
            if world.now >= until_s:
                raise Violation("L4", problem)
            self.cluster.run(1.0)

    def _problem(self) -> str:
        checker = self.cluster.checker
        if checker.attempts[1]["ended_at"] is None:
            return "the migration has not ended"
        workers = self.cluster.machines[checker.vms[VM]["owner"]].workers
        if not any(worker.is_running() and not worker.missing for worker in workers):
            return "the guest does not run"
        return ""

    def settle(self) -> SimCluster:
        world = self.cluster.world
        world.run_while(lambda: bool(self.cluster.checker.problems()), world.now + BOUND_S)
        return self.cluster


def lasting_fault(moment: str, name: str) -> SimCluster:
    run = PostcopyRun(moment)
    fault = run.inject(name)
    run.require_end()
    fault.heal()
    return run.settle()


def source_freezes_for_good() -> SimCluster:
    return lasting_fault("half of the pages", "source: pause-agent")


def target_freezes_for_good() -> SimCluster:
    return lasting_fault("commit request", "target: pause-agent")
