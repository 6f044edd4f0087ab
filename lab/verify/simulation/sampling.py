"""Write-rate samples of a simulated guest, computed from its rate: it writes its pages in a
cycle.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from agent.actions import SampleWrites
from agent.events import QueryAnswered
from agent.forecast import sampling
from agent.forecast.prediction import Sample
from agent.validation import answers
from agent.validation.actions import RunMeasurement
from agent.witness import probe as witness_probe
from lab.verify.simulation.echoes import probe_peers
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.witness import Failed, ReadResult
from protocol.messages import (
    ProbeWitness,
    ReadRecording,
    RecordingOrder,
    RecordWrites,
    Spread,
    Window,
    WritesForecast,
)
from protocol.messages.isos import IsosProbed, ProbeIsos
from protocol.messages.validations import HostInventory, ProbePeers

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

WINDOWS_S = (0.01, 0.1, 1.0, 10.0)


def compute_forecast(action: SampleWrites, worker: SimWorker | None) -> WritesForecast:
    """Return the forecast that sampling `worker` would give, or a refusal if it is None."""
    if worker is None:
        return sampling.refusal_reply(action.order, f"{action.order.vm} is no longer on this node.")
    pages = len(worker.pages)
    seen = [min(float(pages), worker.rate * seconds) for seconds in WINDOWS_S]
    spreads = [Spread(written, written, written) for written in seen]
    windows = tuple(map(Window, WINDOWS_S, spreads))
    return sampling.forecast_reply(action, Sample(windows, pages), 0.0)


def query_handlers(agent: "SimAgent") -> dict[type[Any], Callable[[Any], None]]:
    """Return the agent's action handlers for read-only queries."""

    def sample(action: SampleWrites) -> None:
        forecast = compute_forecast(action, agent.vms.worker(action.order.vm))
        agent.call_later(action.order.longest_s, agent.feed, QueryAnswered(forecast))

    def measure(action: RunMeasurement) -> None:
        """Probe peers, or else report an empty inventory: there is no real host to inspect."""
        if isinstance(action.order.task, ProbePeers):
            result, duration_s = probe_peers(agent, action.order.task.peers)
            reply = answers.build_reply(action.order, result)
            agent.call_later(duration_s, agent.feed, QueryAnswered(reply))
            return
        agent.feed(QueryAnswered(answers.build_reply(action.order, HostInventory(()))))

    def probe(order: ProbeIsos) -> None:
        reports = tuple(agent.cluster.inspect_iso(agent.node, path) for path in order.paths)
        agent.feed(
            QueryAnswered(
                IsosProbed(
                    cluster=order.cluster,
                    term=order.term,
                    incarnation=order.incarnation,
                    request=order.request,
                    isos=reports,
                )
            )
        )

    def probe_witness(order: ProbeWitness) -> None:
        def on_answer(result: ReadResult | Failed) -> None:
            if isinstance(result, Failed):
                agent.feed(witness_probe.answer(order, result.reason))
            else:
                agent.feed(witness_probe.answer_read(order, result.record))

        witness = agent.cluster.witnesses[order.witness.path]
        witness.read(agent.node, lambda result: agent.call_soon(on_answer, result))

    def record(order: RecordingOrder) -> None:
        reason = "A simulated guest cannot be recorded: use a lab."
        agent.feed(QueryAnswered(sampling.recording_reply(order, reason)))

    return {
        SampleWrites: sample,
        RunMeasurement: measure,
        ProbeIsos: probe,
        ProbeWitness: probe_witness,
        RecordWrites: record,
        ReadRecording: record,
    }
