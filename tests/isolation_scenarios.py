"""Simulated clusters with compute resiliency, and directed scenarios for its safety rules."""

from collections.abc import Callable
from dataclasses import replace

from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.requests import Accepted, Request, Response
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import cut_between
from lab.verify.simulation.storage.volume_operators import make_volumes
from protocol.names import NodeName, Timing, Verify, VmName, VolumeName
from protocol.windows.personalities import Personality
from tests.rigs.sim.faults.catalog import NODE_FAULTS, Fault
from tests.rigs.sim.load import POST_COPY
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

VM = VmName("sql01")
NODE1, NODE2, NODE3 = map(NodeName, ("node1", "node2", "node3"))
PERIOD_S = 30
CONFIG = SimConfig(timing=Timing(1.0, 3), personality=Personality.V2016)


class Lab:
    """A cluster whose node1 runs `VM`. With a LUN, that is a ledger on a shared volume."""

    def __init__(self, config: SimConfig = CONFIG, volume: bool = True, **properties: int) -> None:
        self.cluster = cluster = SimCluster(1, config)
        cluster.start()
        if config.personality is not Personality.R2012:
            settings = {"ResiliencyDefaultPeriod": PERIOD_S, "AutoBalancerMode": 0, **properties}
            self.accept(SetProperties(tuple(settings.items())))
        self.volume = make_volumes(cluster)[0] if config.luns and volume else VolumeName("")
        self.guest = self.create(VM, NODE1)

    def create(self, vm: VmName, node: NodeName):
        spec = ledger_vm(vm, self.volume, 1)
        self.accept(
            CreateVm(vm, spec if self.volume else replace(spec, disks=(), home=""), node, True)
        )
        self.until(lambda: self.running(vm) is not None)
        self.cluster.run(3.0)
        return self.running(vm)

    def ask(self, request: Request) -> Response:
        answers: list[Response] = []
        self.cluster.submit(request, answers.append)
        self.until(lambda: bool(answers))
        return answers[0]

    def accept(self, request: Request) -> None:
        answer = self.ask(request)
        assert isinstance(answer, Accepted), answer

    def until(self, holds: Callable[[], object], within_s: float = 60.0) -> float:
        """Run until the condition holds, and return how long that took."""
        world, began = self.cluster.world, self.cluster.world.now
        world.run_while(lambda: not holds(), began + within_s, 0.25)
        assert holds(), "\n".join([*world.log[-15:], *(e["text"] for e in self.events()[-15:])])
        return world.now - began

    def running(self, vm: VmName = VM):
        return next(iter(self.cluster.checker.running().get(vm, ())), None)

    def events(self, *ids: int) -> list[dict]:
        rows = [row.value for row in self.cluster.store.range("event/")]
        return [row for row in rows if not ids or row["id"] in ids]

    def inject(self, name: str, node: NodeName = NODE1) -> Fault:
        fault = NODE_FAULTS[name](self.cluster, node)
        assert fault.inject()
        return fault

    def drop_out(self, name: str = "isolate") -> Fault:
        """Inject a fault into node1, and run until `VM` is unmonitored."""
        fault = self.inject(name)
        self.until(lambda: "unmonitored_at" in self.cluster.checker.vms[VM])
        return fault

    def settle(self) -> SimCluster:
        assert self.cluster.settle(90.0) == []
        return self.cluster

    @property
    def status(self):
        return self.cluster.coordinators[self.cluster.leader].process.core.snapshot()


def node_returns_in_time() -> SimCluster:
    lab = Lab()
    lab.drop_out().heal()
    return lab.settle()


def node_returns_too_late() -> SimCluster:
    """The VM has run on another node when it moves back to the node that kept its old guest."""
    lab = Lab()
    fault = lab.drop_out()
    lab.until(lab.running)
    fault.heal()
    lab.cluster.run(15.0)
    lab.accept(MoveGroup(VM, NODE1))
    lab.cluster.run(5.0)
    return lab.settle()


def target_drops_out_with_pages_missing() -> SimCluster:
    lab = Lab(replace(CONFIG, pages_per_s=2.0))
    lab.accept(MigrateVm(VM, NODE2, POST_COPY, Verify.OFF))
    lab.until(lambda: lab.running() is not None and lab.running().missing.bit_count() > 2)
    fault, cut = lab.inject("isolate", NODE2), cut_between(lab.cluster, NODE1, NODE2)
    cut.inject()
    lab.until(lambda: lab.events(1681))
    fault.heal()
    lab.until(lambda: lab.cluster.machines[NODE2].start_count == 2)
    cut.heal()
    return lab.settle()
