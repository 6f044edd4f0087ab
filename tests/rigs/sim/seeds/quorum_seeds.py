"""`sim --quorum`: an administrator changes membership and votes, also under faults."""

import collections
import functools
import itertools
from collections.abc import Sequence
from dataclasses import replace

from coordinator.membership.shutdown import StartCluster
from coordinator.properties import SetProperties
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Accepted, Request, Response
from coordinator.resources.core_groups import CLUSTER_GROUP
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from lab.verify.simulation.cuts import Cut, paths_between
from lab.verify.simulation.guest import wave_vm
from protocol.names import VmName
from protocol.units import plural
from tests.rigs.sim.administrator import GENERATORS, node_rows
from tests.rigs.sim.faults.catalog import LAB_FAULTS, NODE_FAULTS, Fault
from tests.rigs.sim.invariants import quorum
from tests.rigs.sim.invariants.stability import check_stability
from tests.rigs.sim.invariants.status import check_status, watch_vote_counts
from tests.rigs.sim.load import Operators
from tests.rigs.sim.seeds.lasting_seeds import random_config
from tests.rigs.sim.seeds.runner import Profile, Report, SeedRun

FAULTS = (
    *("kill", "kill", "kill", "pause", "isolate", "cut-coordinator"),
    *("cut", "cut-all", "cut-witness", "witness-down", "takeover"),
)
REQUESTS = (*GENERATORS, SetQuorum, SetWeight)
PLANNED_REQUESTS = tuple(kind for kind in REQUESTS if kind is not ForceQuorum)
PAUSES_S = (0.01, 1.0, 4.0, 15.0, 30.0)
"""The longest times between two steps: within a commit, a heartbeat, a lease and a failover."""

WITNESS_MOVE_PROBABILITY = 0.25
PLANNED_WATCH_S = 30.0
HELD_WATCH_S = 60.0
RESILIENCY_S = 20
SHORT_TIMERS = SetProperties(
    (
        ("AddEvictDelay", 0),
        ("ResiliencyDefaultPeriod", RESILIENCY_S),
        ("QuarantineThreshold", 0),
        ("AutoBalancerMode", 0),
    ),
    skips_later=True,
)

Accepts = collections.Counter[str]
"""How many requests of each kind were accepted."""


class QuorumRun(SeedRun[Accepts]):
    """Runs planned operations, then operations among faults. The faults last, and then heal."""

    def __init__(self, seed: int) -> None:
        config = random_config(seed)
        super().__init__(seed, replace(config, timing=replace(config.timing, grace_s=20.0)))
        self._random = self.cluster.world.stream("administrator")
        self._move_random = self.cluster.world.stream("witness moves")
        self._views = quorum.ViewChecker(self.cluster)
        self._faults: list[Fault] = []
        self._accepted = Accepts()

    def run_with_faults(self) -> None:
        cluster = self.cluster
        random = self._random
        watch_vote_counts(cluster)
        cluster.submit(SHORT_TIMERS)
        for node in random.sample(sorted(cluster.machines), random.randint(1, 2)):
            cluster.submit(CreateVm(VmName(f"vm-{node}"), wave_vm(2), node, start=True))
        cluster.run(15.0)
        for _ in range(random.randint(0, 3)):
            self._maybe_move_witness()
            self._request(PLANNED_REQUESTS)
            quorum.check_no_guest_pauses(cluster, PLANNED_WATCH_S)
        steps = (self._request, self._inject_fault, self._heal_one, self._power_cycle)
        for step in random.choices(steps, weights=(8, 5, 1, 1), k=random.randint(2, 7)):
            self._maybe_move_witness()
            step()
            self._pause()
        cluster.log("# the faults stay as they are")
        check_stability(cluster, HELD_WATCH_S, timers_s=2 * RESILIENCY_S)
        check_status(cluster, wait_s=0.0)
        quorum.check_change_ends(cluster)

    def heal(self) -> None:
        while self._faults:
            self._heal_one()
        for machine in self.cluster.machines.values():
            machine.start()
        self.cluster.ensure_coordinator("c1")
        self._keep_starting()
        Operators(self.cluster).stop()

    def problems(self) -> list[str]:
        rows = (quorum.cluster_row(self.cluster), *node_rows(self.cluster).values())
        if any(row.get("stopped") for row in rows):
            return ["the cluster service has not started everywhere"]
        return super().problems() or list(quorum.vote_problems(self.cluster))

    def stats(self) -> Accepts:
        return self._accepted

    def _keep_starting(self) -> None:
        self.cluster.submit(StartCluster())
        self.cluster.world.after(5.0, self._keep_starting)

    def _pause(self) -> None:
        self.cluster.run(self._random.choice(PAUSES_S) * self._random.uniform(0.5, 1.0))

    def _maybe_move_witness(self) -> None:
        """Begin a move of Cluster Group, so that the next step meets the witness's handover."""
        cluster = self.cluster
        random = self._move_random
        if random.random() < WITNESS_MOVE_PROBABILITY:
            request = MoveGroup(VmName(CLUSTER_GROUP), random.choice(sorted(cluster.machines)))
            cluster.log(f"# {request}")
            cluster.submit(request)
            cluster.run(random.choice(PAUSES_S[:3]) * random.random())

    def _request(self, kinds: Sequence[type[Request]] = REQUESTS) -> None:
        cluster = self.cluster
        request = GENERATORS[self._random.choice(kinds)](cluster, self._random)
        if isinstance(request, ForceQuorum):
            for node in sorted(cluster.machines.keys() - request.nodes):
                cluster.machines[node].kill()
            self._pause()
        cluster.log(f"# {request}")
        cluster.submit(request, functools.partial(self._on_response, request))
        if isinstance(request, ForceQuorum):
            cluster.run(2 * cluster.config.timing.grant_s)  # the other nodes stay off meanwhile
            cluster.world.run_while(self._is_force_waiting, cluster.world.now + HELD_WATCH_S)

    def _is_force_waiting(self) -> bool:
        processes = (coordinator.process for coordinator in self.cluster.coordinators.values())
        return any(process and process.core.is_force_waiting for process in processes)

    def _on_response(self, request: Request, response: Response) -> None:
        kind = type(request).__name__
        self.cluster.log(f"{kind}: {response}")
        self._accepted[kind] += isinstance(response, Accepted)
        quorum.check_response(self.cluster, request, response)

    def _inject_fault(self) -> None:
        cluster = self.cluster
        name = self._random.choice(FAULTS)
        nodes = self._random.sample(sorted(cluster.machines), len(cluster.machines))
        fault: Fault
        if name in LAB_FAULTS:
            nodes = []
            fault = LAB_FAULTS[name](cluster)
        elif name in NODE_FAULTS:
            nodes = nodes[:1]
            fault = NODE_FAULTS[name](cluster, nodes[0])
        else:
            nodes = nodes if name == "cut-all" else nodes[:2]
            pairs = itertools.permutations(nodes, 2)
            paths = (paths_between(cluster, [node], [peer]) for node, peer in pairs)
            fault = Cut(cluster, tuple(itertools.chain(*paths)))
        cluster.log(" ".join(["#", name, *nodes]))
        self._views.note_links()
        if fault.inject():
            self._faults.append(fault)

    def _heal_one(self) -> None:
        if self._faults:
            index = self._random.randrange(len(self._faults))
            self.cluster.log(f"# active fault {index + 1} heals")
            self._faults.pop(index).heal()

    def _power_cycle(self) -> None:
        """Turn all nodes and the coordinator off, and then on, each in any order."""
        cluster = self.cluster
        cluster.log("# power cycle")
        machines = cluster.machines.values()
        coordinator = cluster.coordinators[cluster.leader]
        stops = [coordinator.kill, *(machine.kill for machine in machines)]
        starts = [coordinator.start, *(machine.start for machine in machines)]
        for switches in (stops, starts):
            for switch in self._random.sample(switches, len(switches)):
                switch()
                self._pause()


def _totals(reports: Sequence[Report[Accepts]]) -> list[str]:
    accepted = sum((report.stats for report in reports), Accepts())
    return [
        f"{plural(accepted.total(), 'request')} accepted",
        f"quorum forced {plural(accepted[ForceQuorum.__name__], 'time')}",
    ]


PROFILE = Profile("python -m tests.rigs.sim --quorum", QuorumRun, totals=_totals)
