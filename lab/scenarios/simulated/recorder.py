"""Recording of guest activity in a simulated lab, and the observations that triggers evaluate."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from coordinator.migration.records import record_of
from coordinator.store.rows import AttemptRow
from lab.scenarios.conditions import Sight
from lab.scenarios.history import Deed, History, Span, history_since
from lab.scenarios.standing import Standing, places
from lab.simulation.cluster import SimCluster
from lab.simulation.guest import SimWorker
from lab.simulation.migration import SourceStreams
from protocol.names import AttemptId

EVENTS, ATTEMPTS = "event/", "attempt/"


class Recorder:
    """Samples a simulated cluster after every simulation event."""

    def __init__(self, cluster: SimCluster) -> None:
        self.cluster = cluster
        self.deeds: list[Deed] = []
        self.on_look: Callable[[Sight], None] | None = None
        """Called with every sample, and once more for each new log event."""

        self._began_s = 0.0
        self._judge = cluster.world.after_event
        self._open: dict[SimWorker, Span] = {}
        """The unfinished span of each running worker."""

        self._running: list[SimWorker] | None = None
        """The running workers at the last sample."""

        self._copies: dict[SimWorker, str] = {}
        self._spans: list[Span] = []
        self._news: list[Mapping[str, Any]] = []

    def begin(self) -> None:
        """Start recording. Call this once the cluster has formed; times count from now."""
        self._judge = self.cluster.world.after_event  # other hooks may have been added
        self._began_s = self.cluster.world.now
        self.cluster.world.after_event = self._look
        self.cluster.truth.on_change(EVENTS, lambda row: self._news.append(row.value or {}))

    @property
    def now_s(self) -> float:
        return self.cluster.world.now - self._began_s

    def note(self, words: str) -> None:
        self.deeds.append(Deed(self.now_s, words))

    def _look(self) -> None:
        self._judge()
        running = self.cluster.checker.steppers.now()
        if running is not self._running:
            self._running = running
            for worker in [worker for worker in self._open if worker not in running]:
                self._end(worker)
            for worker in running:
                if worker not in self._open:
                    self._open[worker] = self._begun(worker)
        news, self._news = self._news, []
        if self.on_look is not None:
            for event in news:
                self.on_look(self._sight(running, (event,)))
            self.on_look(self._sight(running, ()))

    def _begun(self, worker: SimWorker) -> Span:
        copy = self._copies.setdefault(worker, str(len(self._copies)))
        return Span(worker.vm, _node(worker), copy, worker.epoch, self.now_s, self.now_s)

    def _end(self, worker: SimWorker) -> None:
        """Close a worker's span.

        Its lease may have expired between two events; a lease end of 0 means that it was revoked
        just now.
        """
        span, ended_s = self._open.pop(worker), self.now_s
        if worker.lease.end_s:
            ended_s = min(ended_s, worker.clock.in_world(worker.lease.end_s) - self._began_s)
        self._spans.append(replace(span, ended_s=max(span.began_s, ended_s)))

    def _sight(self, running: list[SimWorker], events: tuple[Mapping[str, Any], ...]) -> Sight:
        view = self.cluster.checker.view
        runs = places((one.vm, _node(one)) for one in running)
        figures = {"running": float(len(runs)), **self._progress()}
        if view is not None and view["held"]:
            figures["members"] = float(len(view["members"]))
        attempts = self.cluster.checker.attempts
        outcomes = {number: row["outcome"] for number, row in attempts.items()}
        steps = {int(number): (step.value,) for number, step in self.cluster.steps.items()}
        return Sight(figures, runs, events, outcomes, steps)

    def _progress(self) -> Mapping[str, float]:
        """Return the round of the newest migration and the fraction of it that was sent."""
        newest = max(self.cluster.steps, default=AttemptId(0))
        for machine in self.cluster.machines.values():
            streams = None if machine.agent is None else machine.agent.streams.get(newest)
            if isinstance(streams, SourceStreams) and (progress := streams.progress) is not None:
                return {"round": float(progress[0]), "sent": progress[1]}
        return {}

    def history(self, end: Standing) -> History:
        """Close all open spans and return the history since the cluster formed."""
        for worker in list(self._open):
            self._end(worker)
        self._running = None
        truth = self.cluster.truth
        events = [row.value for row in truth.range(EVENTS) if row.value is not None]
        attempts = [row.value for row in truth.range(ATTEMPTS) if row.value is not None]
        records = [record_of(AttemptRow.read(value)) for value in attempts]
        what = (self.now_s, self._spans, self.deeds, events, records, end)
        return history_since(self._began_s, *what)


def _node(worker: SimWorker) -> str:
    return worker.incarnation.rpartition("-")[0]
