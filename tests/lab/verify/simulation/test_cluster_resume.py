"""A migration whose network is cut during pre-copy resumes over the next network."""

from dataclasses import dataclass, field

import pytest

from agent.events import Connected
from agent.migration.reconnect_events import Reconnected
from coordinator.migration.migrate_request import MigrateVm
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.guest import wave_vm
from protocol.names import AttemptId, NodeName, Step, Verify
from tests.rigs.sim.matrix.cell_runner import SOURCE, TARGET, TIMING, VM

NODES = (SOURCE, TARGET)


@dataclass
class Play:
    """A migration with a network cut or a one-sided reset injected at a given step."""

    step: Step
    lasts_s: float
    delay_s: float = 0.0
    side: str = ""
    cluster: SimCluster = field(
        default_factory=lambda: SimCluster(
            3, SimConfig(timing=TIMING, networks=("migration", "lan"), pages_per_s=20.0)
        )
    )
    network: str = ""
    is_cut: bool = False
    resumed: list[object] = field(default_factory=list)

    def run(self) -> str:
        cluster = self.cluster
        cluster.start()
        cluster.submit(CreateVm(VM, wave_vm(10), SOURCE, start=True))
        cluster.run(4.0)
        source = cluster.machines[SOURCE].agent
        assert source is not None
        feed = source.feed

        def heard(event: object) -> None:
            if isinstance(event, Connected):
                self.network = event.network
            if isinstance(event, Reconnected):
                self.resumed.append(event.network)
            feed(event)  # type: ignore[arg-type]

        source.feed = heard  # type: ignore[method-assign]
        cluster.on_step.append(self._reached)
        cluster.submit(MigrateVm(VM, TARGET, "2008r2", Verify.FULL))
        cluster.run(60.0)
        assert cluster.settle(45.0) == []
        assert cluster.checker.vms[VM]["owner"] in NODES
        return str(cluster.checker.attempts[1]["decision"])

    def _reached(self, step: Step, _: AttemptId) -> None:
        if step is self.step and not self.is_cut:
            self.is_cut = True
            self.cluster.world.after(self.delay_s, self._cut)

    def _cut(self) -> None:
        if self.side:
            agent = self.cluster.machines[NodeName(self.side)].agent
            assert agent is not None
            agent.streams[AttemptId(1)].on_broken("it was reset")
            return
        ways = [(self.network, *pair) for pair in (NODES, NODES[::-1])]
        for way in ways:
            self.cluster.net.cut(way)
            self.cluster.world.after(self.lasts_s, self.cluster.net.heal, way)


@pytest.mark.parametrize("delay_s", [0.0, 0.1, 0.3, 0.6])
@pytest.mark.parametrize("step", [Step.FIRST_ROUND, Step.ROUND])
def test_migration_resumes_on_another_network_after_a_cut(step: Step, delay_s: float) -> None:
    play = Play(step, 40.0, delay_s)

    assert play.run() == "committed"
    assert play.network not in play.resumed
    assert play.resumed or delay_s > 0.1, "it was over before the cut"


@pytest.mark.parametrize("side", NODES)
@pytest.mark.parametrize("step", [Step.FIRST_ROUND, Step.ROUND])
@pytest.mark.parametrize("delay_s", [0.0, 0.1])
def test_migration_resumes_on_the_same_network_after_a_reset(
    step: Step, side: str, delay_s: float
) -> None:
    play = Play(step, 0.0, delay_s, side=side)
    play.cluster = SimCluster(3, SimConfig(timing=TIMING, networks=("lan",), pages_per_s=20.0))

    assert play.run() == "committed"
    assert play.resumed == ["lan"]
