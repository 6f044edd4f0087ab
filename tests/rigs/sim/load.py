"""Random operator load: requests to create, start, stop, migrate and drain, regardless of
faults.
"""

from dataclasses import replace
from random import Random
from typing import Any

from agent.policies import DEFAULT_POLICY
from coordinator.membership.forming import JoinNode
from coordinator.membership.pauses import PauseNode, ResumeNode
from coordinator.membership.stopping import StartNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.requests import Accepted, Request, Response
from coordinator.resources.control import FailResource
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, SetGroup
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.guest import wave_vm
from protocol.names import NodeName, Verify, VmName

POST_COPY = "post-copy"
PURE_POST_COPY = "post-copy:rounds=0"
POLICIES = (
    *(DEFAULT_POLICY, DEFAULT_POLICY),
    *("downtime", "clark", "auto-converge", "ramp", POST_COPY),
)
"""Migration policies to draw from; the default has double weight."""

PROPERTIES: dict[str, tuple[int, ...]] = {
    "SameSubnetDelay": (1500, 1800, 2000),
    "SameSubnetThreshold": (3, 4, 5),
    "QuorumGraceTime": (5, 20, 40),
    "QuorumArbitrationTimeMax": (10, 20, 30),
}
"""Cluster timing properties, and the values that operators set them to."""

JOIN_PROBABILITY = 0.03
"""Probability that a request adds a non-member, so that evicted nodes eventually rejoin."""


class Operators:
    """Submits a random request every few seconds and ignores refusals."""

    def __init__(self, cluster: SimCluster, pause_s: tuple[float, float] = (1.5, 6.0)) -> None:
        self.cluster = cluster
        self.random: Random = cluster.world.stream("operators")
        self.is_active = True
        self.accepted = 0
        self._pause_s = pause_s
        self._last_vm = 0
        self.policies: tuple[str, ...] = POLICIES
        self._policies: Random = cluster.world.stream("policies")
        self._processors: Random = cluster.world.stream("processors")

    def start(self) -> None:
        for _ in self.cluster.machines:
            self._create()
        self._schedule_next()

    def stop(self) -> None:
        """Stop the random requests.

        From now on only start stopped nodes, resume paused ones and add non-members.
        """
        self.is_active = False
        self.cluster.checker.expected_members.update(self.cluster.machines)
        self._restore_nodes()

    def _schedule_next(self) -> None:
        self.cluster.world.after(self.random.uniform(*self._pause_s), self._submit_next)

    def _submit_next(self) -> None:
        if not self.is_active:
            return
        request = self._random_request()
        if request is not None:
            self._submit(request)
        self._schedule_next()

    def _submit(self, request: Request) -> None:
        self.cluster.log_verbose(f"operators: {request}")
        self.cluster.submit(request, self._on_response)

    def _on_response(self, response: Response) -> None:
        self.accepted += isinstance(response, Accepted)

    def _restore_nodes(self) -> None:
        for node in self._nodes_with_flag("stopped"):
            self._submit(StartNode(node))
        for node in self._nodes_with_flag("paused"):
            self._submit(ResumeNode(node))
        for node in self.cluster.unjoined_nodes():
            self._submit(JoinNode(node))
        self.cluster.world.after(3.0, self._restore_nodes)

    def _nodes_with_flag(self, mark: str) -> list[NodeName]:
        """Return the nodes whose row has the flag `mark` ("paused" or "stopped")."""
        rows = self.cluster.store.range("node/")
        return [NodeName(row.value["name"]) for row in rows if row.value and row.value[mark]]

    def _random_request(self) -> Request | None:
        random, rows = self.random, self.cluster.checker.vms
        chance = random.random()
        names = sorted(rows)
        unjoined = self.cluster.unjoined_nodes()
        if unjoined and chance > 1.0 - JOIN_PROBABILITY:
            return JoinNode(random.choice(unjoined))
        if not names and chance > 0.5 and (paused := self._nodes_with_flag("paused")):
            return ResumeNode(paused[0])  # no VM can be created while all nodes are paused
        if not names or (chance < 0.04 and len(names) < 2 * len(self.cluster.machines)):
            self._create()
            return None
        vm = VmName(random.choice(names))
        row = rows[vm]
        if row["wish"] == "off":
            return DeleteVm(vm) if chance < 0.2 else self._start_request(vm)
        if chance < 0.12:
            return StopVm(vm)
        if chance < 0.16:
            return self._rare_request(vm)
        if chance < 0.28:
            paused = self._nodes_with_flag("paused")
            if paused:
                return ResumeNode(paused[0])
            node = random.choice(sorted(self.cluster.machines))
            return PauseNode(node, drain=random.random() < 0.7)
        return self._migration_request(vm)

    def _rare_request(self, vm: VmName) -> Request:
        """Return one of the less frequent requests."""
        random = self.random
        match random.randrange(4):
            case 0:
                name = random.choice(sorted(PROPERTIES))
                return SetProperties(((name, random.choice(PROPERTIES[name])),))
            case 1:
                preferred = (random.choice(sorted(self.cluster.machines)),)
                properties: list[tuple[str, Any]] = [
                    ("PreferredOwners", preferred),
                    ("FailoverThreshold", 5),
                    ("FailoverPeriod", 1),
                    ("AutoFailbackType", 1),
                ]
                change = random.choice(properties)
                return SetGroup(vm, (change,))
            case 2:
                return FailResource(f"Virtual Machine {vm}")
        return MoveGroup(vm, random.choice([None, *sorted(self.cluster.machines)]))

    def _start_request(self, vm: VmName) -> StartVm:
        """Return a start request, and sometimes schedule a stop right behind it."""
        if self.random.random() < 0.3:
            after_s = self.random.uniform(0.0, 0.15)
            self.cluster.world.after(after_s, self._submit, StopVm(vm))
        return StartVm(vm)

    def _migration_request(self, vm: VmName) -> MigrateVm:
        random = self.random
        owner = self.cluster.checker.vms[vm]["owner"]
        others = [node for node in sorted(self.cluster.machines) if node != owner]
        target = random.choice(others) if random.random() < 0.9 else None
        policy = self._policies.choice(self.policies)
        verify = random.choice([Verify.OFF, Verify.FULL])
        if not self.cluster.config.migration_delay_s:
            return MigrateVm(vm, target, policy, verify)
        # Rounds overlap on such a link, so the order of a page's copies matters.
        options = (("streams", random.randint(1, 3)), ("delta_bytes", random.choice([0, 1 << 20])))
        if policy == PURE_POST_COPY:  # which has no rounds, and refuses several streams
            return MigrateVm(vm, target, policy, verify)
        return MigrateVm(vm, target, policy, verify, options)

    def _create(self) -> None:
        """Create a VM, sometimes under the name of a deleted one."""
        known = self.cluster.checker.vms
        if self._last_vm and self.random.random() < 0.3:
            number = self.random.randint(1, self._last_vm)
        else:
            self._last_vm += 1
            number = self._last_vm
        vm = VmName(f"vm{number}")
        if vm in known:
            return
        spec = wave_vm(self.random.choice([2, 5, 10, 25]), self.random.randrange(1000))
        if self.cluster.config.processors:
            spec = replace(spec, compatible=self._processors.random() < 0.7)
        node = self.random.choice([None, *sorted(self.cluster.machines)])
        self._submit(CreateVm(vm, spec, node, start=True))
