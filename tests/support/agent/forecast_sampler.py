"""Shared set-up for tests of `agent/forecast/io/sampler.py`."""

from agent.actions import SampleWrites
from agent.config import Limits
from agent.events import QueryAnswered
from agent.forecast.io.sampler import Sampler
from agent.policies import BUILT_IN
from protocol import messages
from protocol.messages import PathEstimate, Spread
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS, MigrationOptions
from protocol.names import ClusterId, Epoch, Incarnation, Term, VmName, Workload
from tests.agent.io.machine import VM, E, Machine, spec_of

MB = 1_000_000
WAY = PathEstimate(
    Spread(1000 * MB, 900 * MB, 1100 * MB),
    Spread(0.001, 0.0, 0.002),
    Spread(0.1, 0.05, 0.2),
    Spread(0.005, 0.002, 0.02),
    "test",
)
WRITER = spec_of(64 << 20, Workload("uniform", 40 * MB, 16 << 20))


def order(
    longest_s: float = 0.3,
    vm: VmName = VM,
    transfer_options: MigrationOptions = DEFAULT_MIGRATION_OPTIONS,
) -> SampleWrites:
    asked = messages.SampleWrites(
        ClusterId("c"),
        Term(1),
        Incarnation("a"),
        7,
        vm,
        Epoch(E),
        (),
        WAY,
        longest_s,
        transfer_options,
    )
    return SampleWrites(asked, Limits(), BUILT_IN)


async def sampled(machine: Machine, action: SampleWrites) -> messages.WritesForecast:
    Sampler(machine.vms, machine.feed, machine.spawn).sample(action)
    return (await machine.wait_for(QueryAnswered)).answer
