"""Write-rate samples of a simulated guest, computed from its rate: it writes its pages in a
cycle.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from agent.actions import SampleWrites
from agent.events import Answered
from agent.forecast import sampling
from agent.forecast.prediction import Sample
from agent.validation import answers
from agent.validation.actions import TakeMeasure
from lab.simulation.guest import SimWorker
from protocol.messages import Spread, Window, WritesForecast
from protocol.messages.validations import Surroundings

if TYPE_CHECKING:
    from lab.simulation.agent import SimAgent

WINDOWS_S = (0.01, 0.1, 1.0, 10.0)


def sampled(action: SampleWrites, worker: SimWorker | None) -> WritesForecast:
    """Return the forecast that sampling `worker` would give, or a refusal if it is None."""
    if worker is None:
        return sampling.refused(action.order, f"{action.order.vm} is no longer on this node.")
    pages = len(worker.pages)
    seen = [min(float(pages), worker.rate * seconds) for seconds in WINDOWS_S]
    spreads = [Spread(written, written, written) for written in seen]
    windows = tuple(map(Window, WINDOWS_S, spreads))
    return sampling.answer(action, Sample(windows, pages), 0.0)


def answering(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
    """Return the agent's action handlers for read-only queries."""

    def sample(action: SampleWrites) -> None:
        told = sampled(action, agent.vms.worker(action.order.vm))
        agent.later(action.order.longest_s, agent.feed, Answered(told))

    def measure(action: TakeMeasure) -> None:
        """Report an empty inventory: there is no real host to inspect."""
        agent.feed(Answered(answers.answer(action.order, Surroundings(()))))

    return {SampleWrites: sample, TakeMeasure: measure}
