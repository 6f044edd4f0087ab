"""Recording of guest activity in a simulated lab, and the observations that triggers evaluate."""

from collections.abc import Callable, Mapping
from typing import Any

from coordinator.migration.records import attempt_record
from coordinator.status.isolation import isolation_waits
from coordinator.store.interface import Row
from coordinator.store.rows import AttemptRow
from lab.verify.checker.record import End, Lab, Line, Program, Record
from lab.verify.recording.simulated import event_line, process_state
from lab.verify.recording.simulated_guests import SimGuestRecorder
from lab.verify.scenarios.conditions import Observation
from lab.verify.scenarios.history import ExecutedCommand, History, build_history
from lab.verify.scenarios.lab_state import LabState, group_by_vm
from lab.verify.scenarios.simulated.settling import leader_state
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.coordinator import ROWS_MAX
from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.migration import SourceStreams
from protocol.names import AttemptId

EVENTS, ATTEMPTS = "event/", "attempt/"
LATE_S = 1.0
"""A guest stops within this time after the request that the event log shows."""


class HistoryRecorder:
    """Samples a simulated cluster after every simulation event."""

    def __init__(self, cluster: SimCluster) -> None:
        self.cluster = cluster
        self.commands: list[ExecutedCommand] = []
        self.on_observation: Callable[[Observation], None] | None = None
        """Called with every sample, and once more for each new log event."""

        self._began_s = 0.0
        self._previous_hook = cluster.world.after_event
        self._lines: list[Line] = []
        """A run record with only what the account of disruptions needs."""

        self._guests = SimGuestRecorder(cluster, self._lines.append)
        self._node_states: dict[str, str] = {}
        self._running: list[SimWorker] | None = None
        """The running workers at the last sample."""

        self._new_events: list[Mapping[str, Any]] = []

    def begin(self) -> None:
        """Start recording. Call this once the cluster has formed; times count from now."""
        self._previous_hook = self.cluster.world.after_event  # other hooks may have been added
        self._began_s = self.cluster.world.now
        self.cluster.world.after_event = self._sample
        self.cluster.store.on_change(EVENTS, self._on_event)
        self._lines.append(Lab(at=self._began_s, late_s=LATE_S))
        self._guests.sample()

    def _on_event(self, row: Row) -> None:
        if row.value is not None:
            self._new_events.append(row.value)
            self._lines.append(event_line(row.value, self.cluster.world.now))

    @property
    def now_s(self) -> float:
        return self.cluster.world.now - self._began_s

    def record_command(self, text: str, short_verb: str) -> None:
        self.commands.append(ExecutedCommand(self.now_s, text, short_verb=short_verb))

    def _sample(self) -> None:
        self._previous_hook()
        running = self.cluster.checker.running_guests.get()
        if running is not self._running:
            self._running = running
            self._guests.sample(set(running))
            self._sample_nodes()
        new_events, self._new_events = self._new_events, []
        if self.on_observation is not None:
            for event in new_events:
                self.on_observation(self._observe(running, (event,)))
            self.on_observation(self._observe(running, ()))

    def _sample_nodes(self) -> None:
        for node, machine in self.cluster.machines.items():
            state = process_state([machine.agent])
            if state != self._node_states.get(node, "runs"):
                self._node_states[node] = state
                self._lines.append(Program(at=self.cluster.world.now, name=node, does=state))

    def _observe(
        self, running: list[SimWorker], events: tuple[Mapping[str, Any], ...]
    ) -> Observation:
        view = self.cluster.checker.view
        runs = group_by_vm((worker.vm, _node(worker)) for worker in running)
        metrics = {"running": float(len(runs)), **self._progress()}
        if view is not None and view["held"]:
            metrics["members"] = float(len(view["members"]))
        attempts = self.cluster.checker.attempts
        outcomes = {number: final_outcome(row) for number, row in attempts.items()}
        steps = {int(number): (step.value,) for number, step in self.cluster.steps.items()}
        return Observation(metrics, runs, events, outcomes, steps)

    def _progress(self) -> Mapping[str, float]:
        """Return the round of the newest migration and the fraction of it that was sent."""
        newest = max(self.cluster.steps, default=AttemptId(0))
        for machine in self.cluster.machines.values():
            streams = None if machine.agent is None else machine.agent.streams.get(newest)
            if isinstance(streams, SourceStreams) and (progress := streams.progress) is not None:
                return {"round": float(progress[0]), "sent": progress[1]}
        return {}

    def history(self, end: LabState) -> History:
        """Return the history since the cluster formed."""
        self._guests.sample(refresh=True)
        store = self.cluster.store
        events = [row.value for row in store.range(EVENTS, limit=ROWS_MAX) if row.value is not None]
        attempts = [
            row.value for row in store.range(ATTEMPTS, limit=ROWS_MAX) if row.value is not None
        ]
        records = [attempt_record(AttemptRow.read(value)) for value in attempts]
        state = leader_state(self.cluster)
        return build_history(
            began_s=self._began_s,
            duration_s=self.now_s,
            record=Record([*self._lines, End(at=self.cluster.world.now)]),
            commands=self.commands,
            events=events,
            attempts=records,
            end=end,
            isolation_waits=() if state is None else isolation_waits(state),
        )


def _node(worker: SimWorker) -> str:
    return worker.incarnation.rpartition("-")[0]


def final_outcome(row: Mapping[str, Any]) -> str | None:
    """Return the outcome that the API shows for an attempt's stored row."""
    outcome = AttemptRow.read(dict(row)).final_outcome
    return None if outcome is None else outcome.value
