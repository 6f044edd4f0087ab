"""The recorder for a simulated cluster. It reads the true state of the store, disks, processes and
guests.

It samples after every event and changes nothing, so recording a seed does not alter its run.
"""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Literal

from coordinator.store.interface import Row
from lab.verify.checker.record import (
    Attempt,
    End,
    Event,
    Lab,
    Leader,
    Line,
    Owner,
    Program,
    Status,
    View,
    Wires,
    Witness,
    Write,
)
from lab.verify.recording.api import status_line
from lab.verify.recording.file import ChangeFilter, new_record
from lab.verify.recording.simulated_guests import SimGuestRecorder
from lab.verify.simulation.agent import SimAgent
from lab.verify.simulation.cluster import ClusterHook, SimCluster, answering_coordinator, no_hook
from lab.verify.simulation.coordinator import CoordinatorProcess
from lab.verify.simulation.storage.san import AcceptedWrite
from lab.verify.simulation.violation import Violation
from protocol.vm_settings.host import MIGRATIONS_MAX
from protocol.windows.personalities import Feature

SETTLE_S = 120.0
STATUS_INTERVAL_S = 2.0


@contextlib.contextmanager
def recording(file: Path | None) -> Iterator[ClusterHook]:
    """Yield a callback that starts recording a new cluster to `file`, or does nothing if that is
    None.
    """
    if file is None:
        yield no_hook
        return
    with new_record(file) as write:
        recorders: list[SimRecorder] = []
        try:
            yield lambda cluster: recorders.append(SimRecorder(cluster, write))
        finally:
            for recorder in recorders:
                recorder.end()


class SimRecorder:
    """Records a cluster from its creation. `end` writes the last line."""

    def __init__(self, cluster: SimCluster, write: Callable[[Line], None]) -> None:
        self._cluster, self._world, self._write = cluster, cluster.world, write
        self._guests = SimGuestRecorder(cluster, write)
        self._last_fields: dict[str, dict[str, Any]] = {}
        """The fields last written for each program and witness."""

        self._fault_count = -1
        self._statuses, self._status_due_s = ChangeFilter(write), 0.0
        self._began: dict[int, float] = {}
        self._ended: dict[int, float] = {}
        timing = cluster.config.timing
        lab = Lab(at=0.0, name="simulated", delay_s=timing.delay_s, threshold=timing.threshold)
        if cluster.config.personality.supports(Feature.CONCURRENT_MIGRATIONS):
            lab = replace(lab, places=MIGRATIONS_MAX)  # the simulation checks each node's own limit
        write(lab)
        store = cluster.store
        for prefix, handler in (
            ("term", self._on_term),
            ("view", self._on_view),
            ("vm/", partial(self._on_owner, "vm")),
            ("disk/", partial(self._on_owner, "volume")),
            ("attempt/", self._on_attempt),
            ("event/", self._on_event),
        ):
            store.on_change(prefix, handler)
        if cluster.san is not None:
            self._previous_on_accepted = cluster.san.on_accepted
            cluster.san.on_accepted = self._on_write_accepted
        self._previous_hook = self._world.after_event
        self._world.after_event = self._sample

    def end(self, settle_s: float = SETTLE_S) -> None:
        """Run `settle_s` longer without faults, so that the record shows the recovery, then finish
        it.
        """
        with contextlib.suppress(Violation):  # it has already ended the run
            self._cluster.run(settle_s)
        self._guests.sample(refresh=True)
        history = self._cluster.disk_history
        for access in history.lines():
            self._write(access)
        if self._cluster.san is not None:
            for line in history.read_back(self._cluster.storage_checks.read_stable):
                self._write(line)
        self._write(End(at=self._world.now))

    # ---- store rows

    def _on_term(self, row: Row) -> None:
        assert row.value is not None
        term, leader = row.value["term"], row.value["leader"]
        self._write(Leader(at=self._world.now, name=leader, term=term))

    def _on_view(self, row: Row) -> None:
        if row.value is None:
            return
        votes = row.value["votes"]
        view = View(
            at=self._world.now,
            view=row.value["number"],
            members=tuple(member["node"] for member in row.value["members"]),
            holds=row.value["held"],
            votes=dict(votes["votes"]),
            witness=votes["witness"][2] if votes["witness"] else "",
            witness_votes=votes["witness_votes"],
            forced=votes["forced"],
        )
        self._write(view)

    def _on_owner(self, kind: Literal["vm", "volume"], row: Row) -> None:
        value = row.value
        if value is None or value["owner_incarnation"] is None:
            return
        if not value["owner_incarnation"].startswith(f"{value['owner']}-"):
            return  # moved while it was off: the epoch is still that of the node that last ran it
        owner = Owner(
            at=self._world.now,
            kind=kind,
            name=row.key.partition("/")[2],
            node=value["owner"],
            epoch=value["epoch"],
            life=value["owner_incarnation"],
        )
        self._write(owner)

    def _on_attempt(self, row: Row) -> None:
        value = row.value
        if value is None or value["target"] is None:
            return
        now, number = self._world.now, value["id"]
        # Use simulation time: rows carry the times of coordinators, whose clocks may be wrong.
        began_s = self._began.setdefault(number, now)
        if value["ended_at"] is not None:
            self._ended.setdefault(number, now)
        attempt = Attempt(
            at=now,
            attempt=number,
            vm=value["vm"],
            source=value["source"],
            target=value["target"],
            decision=value["decision"],
            began_s=began_s,
            ended_s=self._ended.get(number),
            network=value["network"],
            verified=value["verified"],
        )
        self._write(attempt)

    def _on_event(self, row: Row) -> None:
        if row.value is not None:
            self._write(event_line(row.value, self._world.now))

    # ---- SAN writes

    def _on_write_accepted(self, accepted: AcceptedWrite) -> None:
        self._previous_on_accepted(accepted)
        match accepted.stamp:
            case ("head", disk, epoch, incarnation):
                kind, name = "volume", disk
            case ("file", vm, epoch, incarnation):
                kind, name = "vm", vm
            case _:
                return
        fields: dict[str, Any] = {
            "kind": kind,
            "name": str(name),
            "epoch": epoch,
            "life": str(incarnation),
        }
        self._write(
            Write(at=self._world.now, disk=accepted.disk, key=f"{accepted.key:016x}", **fields)
        )

    # ---- program states

    def _sample(self) -> None:
        self._previous_hook()
        self._guests.sample()
        if self._world.now >= self._status_due_s:
            self._sample_status()
        cluster = self._cluster
        fault_count = cluster.net.cut_count + (
            cluster.san is not None and not cluster.san.is_healthy
        )
        for node, machine in cluster.machines.items():
            state, disk = process_state([machine.agent]), machine.disk
            self._write_if_changed(
                Program, node, does=state, term=disk.highest_term, view=disk.view
            )
        coordinators = cluster.coordinators.values()
        # One running coordinator is enough: the other is a standby.
        self._write_if_changed(
            Program,
            "coordinator",
            does=process_state([coordinator.process for coordinator in coordinators]),
        )
        fault_count += sum(coordinator.store.is_in_outage for coordinator in coordinators)
        for path, witness in cluster.witnesses.items():
            fault_count += witness.is_down or witness.noise is not witness.RELIABLE
            known = 0 if witness.record is None else witness.record.view
            self._write_if_changed(Witness, path, view=known)
        if fault_count != self._fault_count:
            self._fault_count = fault_count
            self._write(Wires(at=self._world.now, hurt=fault_count))

    def _sample_status(self) -> None:
        now, answering = self._world.now, answering_coordinator(self._cluster)
        self._status_due_s = now + STATUS_INTERVAL_S
        line = (
            Status(at=now)
            if answering is None
            else status_line(answering[1].status, answering[1].vms, now)
        )
        self._statuses.write_if_changed("", line)

    def _write_if_changed(self, kind: type[Program] | type[Witness], name: str, **now: Any) -> None:
        """Write a line if its fields have changed. This is called after every event."""
        if self._last_fields.get(name) != now:
            self._last_fields[name] = now
            self._write(kind(at=self._world.now, name=name, **now))


def event_line(event: Mapping[str, Any], at: float) -> Event:
    known = {key: event[key] for key in ("id", "term", "node", "vm", "epoch", "attempt")}
    return Event(at=at, renamed_from=event.get("renamed_from"), **known)


def process_state(
    processes: Sequence[SimAgent | CoordinatorProcess | None],
) -> Literal["runs", "frozen", "gone"]:
    """Return the state of the healthiest of these processes."""
    alive = [process for process in processes if process is not None]
    if not alive:
        return "gone"
    return "frozen" if all(process.frozen for process in alive) else "runs"
