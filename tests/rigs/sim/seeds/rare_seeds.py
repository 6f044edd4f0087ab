"""`sim --rare`: each seed runs one rare fault sequence on an otherwise healthy cluster."""

from collections.abc import Sequence
from dataclasses import replace
from random import Random

from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import random_clock_rates
from lab.verify.simulation.guest import wave_vm
from protocol.names import NodeName
from protocol.units import plural
from tests.rigs.sim.seeds.rare_sequences import SEQUENCES, VM, FaultContext
from tests.rigs.sim.seeds.runner import Profile, Report, SeedRun


class RareRun(SeedRun[None]):
    """Runs one seed. Consecutive seeds cycle through the sequences."""

    recovery_timeout_s = 90.0

    def __init__(self, seed: int) -> None:
        random = Random(f"{seed}/rare")
        self.sequence = list(SEQUENCES)[seed % len(SEQUENCES)]
        self.name, config = SEQUENCES[self.sequence]
        hosts = len(config.nodes) + len(config.spares) + len(config.coordinator_hosts)
        rates = random_clock_rates(random, hosts)
        super().__init__(seed, replace(config, clock_rates=rates))
        node, *others = random.sample([*map(NodeName, config.nodes)], len(config.nodes))
        self.context = FaultContext(self.cluster, random, node, others)

    def run_with_faults(self) -> None:
        self.cluster.submit(CreateVm(VM, wave_vm(10), self.context.node, start=True))
        self.cluster.run(10.0)
        self.cluster.log(f"# {self.name}")
        for wait_s in self.sequence(self.context):
            self.cluster.run(wait_s)

    def heal(self) -> None:
        cluster = self.cluster
        self.context.heal()
        cluster.checker.expected_members = {*cluster.machines} - {*cluster.unjoined_nodes()}

    def stats(self) -> None:
        """A sequence always injects the same faults, so there is nothing to count."""


def _totals(reports: Sequence[Report[None]]) -> list[str]:
    return [plural(sum(report.events for report in reports), "event")]


PROFILE = Profile("python -m tests.rigs.sim --rare", RareRun, totals=_totals)
