"""Check the invariants of a simulated cluster after every event.

docs/reference/invariants.md lists them by id, and docs/concepts/protocol.md explains why they hold.
The checks are incremental: hooks report each change as it happens. A guest is checked when it
starts or resumes, because two copies can overlap only if one starts while the other runs.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from agent.actions import NodeRecord
from coordinator.store.interface import Applied, Result, Row, Txn
from lab.simulation.guest import SimWorker, wave_is_whole
from lab.simulation.invariants.continuity import check_follows
from lab.simulation.invariants.throttles import check_throttle
from lab.simulation.invariants.votes import Ballots, Violation, with_id
from lab.simulation.steppers import Steppers
from lab.simulation.store import MemoryStore, Writes
from lab.simulation.world import World
from protocol.messages import (
    Consented,
    Decided,
    Ended,
    FromAgent,
    ToAgent,
    TurnedAway,
    ViewAcked,
    VmStopped,
)
from protocol.names import AttemptId, Decision, Hold, Incarnation, NodeName, VmName
from protocol.units import plural

if TYPE_CHECKING:
    from lab.simulation.node import SimMachine

Value = Mapping[str, Any]


class CheckedStore(MemoryStore):
    """A `MemoryStore` that raises Violation if it applies a transaction of another term."""

    def apply_encoded(self, txn: Txn, writes: Writes) -> Result:
        term = self.term
        result = super().apply_encoded(txn, writes)
        if isinstance(result, Applied) and txn.term != term:
            raise Violation("I8", f"a transaction of term {txn.term} was applied in term {term}")
        return result


class Checker:
    """Checks the store's rows, the workers and the machines' clocks directly, without trusting the
    cores.
    """

    def __init__(self, world: World, truth: CheckedStore) -> None:
        self.world = world
        self._truth = truth
        self.vms: dict[str, Value] = {}
        self.attempts: dict[int, Value] = {}
        self.view: Value | None = None
        self.machines: Mapping[NodeName, SimMachine] = {}
        self.expected: set[NodeName] = set()
        """The nodes that must be in the view once the cluster has recovered."""

        self.ballots = Ballots()
        self.on_open: Callable[[AttemptId], None] = _ignore
        """Called when an attempt's row is created."""

        self.on_move: Callable[[str], None] = _ignore
        """Called with a log line when a VM changes owner, an attempt is decided or a new copy
        starts.
        """

        self.on_end: Callable[[SimWorker], None] = _ignore
        """Called when a worker exits."""

        self.steppers = Steppers(world, self._steppers)
        self._changed: list[Row] = []
        self._copies: dict[VmName, list[SimWorker]] = {}
        self._ran_last: dict[VmName, SimWorker] = {}
        self.sources: dict[AttemptId, SimWorker] = {}
        self._consents: dict[tuple[VmName, Incarnation], AttemptId] = {}
        self._owners: dict[tuple[str, int], str] = {}
        self._views: dict[int, Any] = {}
        self._busy: dict[str, int] = {}
        self._leaders: dict[int, str] = {}
        truth.on_change("term", self._term_taken)
        for prefix in ("vm/", "attempt/", "view"):
            truth.on_change(prefix, self._changed.append)

    def after_event(self) -> None:
        """Check the rows that changed, treating those of one transaction together."""
        if not self._changed:
            return
        rows, self._changed[:] = list(self._changed), []
        for row in rows:
            if row.key == "view":
                self._view_written(row.value)
        attempts = {row.key: row.value for row in rows if row.key.startswith("attempt/")}
        for key, value in attempts.items():
            assert value is not None, "attempt rows are never deleted"
            self._attempt_written(int(key.removeprefix("attempt/")), value)
        for row in rows:
            if row.key.startswith("vm/"):
                self._vm_written(row.key.removeprefix("vm/"), row.value, attempts.values())

    # ---- rows

    def _term_taken(self, row: Row) -> None:
        """Check that each term has one leader and is higher than all earlier terms."""
        assert row.value is not None
        term, leader = row.value["term"], row.value["leader"]
        if term in self._leaders or term < max(self._leaders, default=0):
            raise Violation("I8", f"{leader} took term {term} after term {max(self._leaders)}")
        self._leaders[term] = leader

    def _vm_written(self, vm: str, new: Value | None, decided: Iterable[Value | None]) -> None:
        old = self.vms.get(vm)
        if new is None:
            self._deleted(vm)
            return
        self.vms[vm] = new
        if old is None or (old["owner_incarnation"], old["live"]) != (
            new["owner_incarnation"],
            new["live"],
        ):
            owner = f"is owned by {new['owner_incarnation']}" if new["live"] else "has no owner"
            self.on_move(f"{vm} {owner} at epoch {new['epoch']}")
        life, epoch = new["owner_incarnation"], new["epoch"]
        if old is not None and epoch < old["epoch"]:
            raise Violation("I2", f"the epoch of {vm} went from {old['epoch']} back to {epoch}")
        if life is None:
            return
        if self._owners.setdefault((vm, epoch), life) != life:
            raise Violation(
                "I2", f"epoch {epoch} of {vm} has two owners: {self._owners[vm, epoch]} and {life}"
            )
        if old is None or (old["owner_incarnation"] == life and old["live"] == new["live"]):
            return
        if new["live"] and not self.is_member(life):
            raise Violation(
                "I20", f"{vm} was assigned to {life}, which is not in the committed view"
            )
        if old["live"] and old["owner_incarnation"] != life:
            committed = any(
                value is not None
                and value["vm"] == vm
                and value["decision"] == "committed"
                and value["target_incarnation"] == life
                for value in decided
            )
            if not committed and self.is_member(old["owner_incarnation"]):
                raise Violation(
                    "I20",
                    f"{vm} was taken from {old['owner_incarnation']}, which is still a member and "
                    "has not released it",
                )

    def _deleted(self, vm: str) -> None:
        old = self.vms.pop(vm, None)
        if old is not None and old["live"]:
            raise Violation("I20", f"{vm} was deleted while {old['owner_incarnation']} owned it")
        self._ran_last.pop(VmName(vm), None)
        self._owners = {key: life for key, life in self._owners.items() if key[0] != vm}

    def _attempt_written(self, number: int, new: Value) -> None:
        old = self.attempts.get(number)
        self.attempts[number] = new
        if old is not None and old["decision"] not in ("open", new["decision"]):
            raise Violation(
                "I9", f"attempt {number} changed from {old['decision']} to {new['decision']}"
            )
        if new["decision"] != "open" and (old is None or old["decision"] == "open"):
            self.on_move(f"attempt {number} is {new['decision']}")
        if new["decision"] == "committed" and (old is None or old["decision"] == "open"):
            self._committed(number, new)
        if (old is None) and new["ended_at"] is None:
            for node in (new["source"], new["target"]):
                if self._busy.setdefault(node, number) != number:
                    raise Violation(
                        "I12",
                        f"{node} is in attempts {self._busy[node]} and {number} at the same time",
                    )
            self.on_open(AttemptId(number))
        elif new["ended_at"] is not None:
            check_throttle(number, self._copies.get(VmName(new["vm"]), []), self.vms)
            for node in (new["source"], new["target"]):
                if self._busy.get(node) == number:
                    del self._busy[node]

    def _committed(self, number: int, row: Value) -> None:
        source = self._ran_last.get(VmName(row["vm"]))
        if source is None or source.incarnation != row["source_incarnation"]:
            return
        if source.is_running() or (source.alive and not source.holds & Hold.ATTEMPT):
            raise Violation("I21", f"attempt {number} was committed while the guest was not paused")

    def _view_written(self, new: Value | None) -> None:
        old, self.view = self.view, new
        if new is None:  # the cluster was removed; the next one numbers its views from 1
            self._views.clear()
            return
        if old is not None and (new["number"], new["term"]) < (old["number"], old["term"]):
            raise Violation("I18", f"view {old['number']} was followed by view {new['number']}")
        content = (new["members"], new["votes"])
        if self._views.setdefault(new["number"], content) != content:
            raise Violation("I18", f"two different views have the number {new['number']}")
        if new["held"]:
            if old is None or not old["held"] or old["number"] != new["number"]:
                before = None if old is None else old["held_view"]
                self.ballots.view_holds(new, before)
            self._view_holds(new)

    def _view_holds(self, view: Value) -> None:
        """Check that no incarnation outside a committed view has a lease, by its own clock, or runs
        a guest.
        """
        for machine in self.machines.values():
            agent = machine.agent
            if agent is not None and not self.is_member(agent.incarnation):
                left_s = machine.clock.in_world(agent.lease.end_s) - self.world.now
                if left_s > 0:
                    raise Violation(
                        "I19",
                        f"view {view['number']} was committed without {agent.incarnation}, whose "
                        f"lease lasts another {left_s:.3f} s",
                    )
        for copies in self._copies.values():
            for worker in copies:
                if worker.is_running() and not self.is_member(worker.incarnation):
                    raise Violation(
                        "I19",
                        f"view {view['number']} was committed without {worker.incarnation}, where "
                        f"{worker.vm} is running",
                    )

    def is_member(self, incarnation: str) -> bool:
        """Return whether `incarnation` is in the latest committed view."""
        held = None if self.view is None else self.view["held_view"]
        return held is not None and any(m["incarnation"] == incarnation for m in held["members"])

    # ---- guests

    def guest_made(self, worker: SimWorker) -> None:
        self._copies.setdefault(worker.vm, []).append(worker)

    def guest_ended(self, worker: SimWorker) -> None:
        self._copies[worker.vm].remove(worker)
        self.on_end(worker)

    def guest_paused(self, worker: SimWorker) -> None:
        if not wave_is_whole(worker.memory):
            raise Violation(
                "I5", f"the memory of {worker.vm} is inconsistent on {worker.incarnation}"
            )

    def source_sent_all(self, attempt: AttemptId, worker: SimWorker) -> None:
        """Record the source worker, whose pages the target must match from now on."""
        self.sources[attempt] = worker

    def guest_begins(self, worker: SimWorker) -> None:
        """Check a copy that is about to start or resume."""
        self.steppers.turned(worker)
        vm = worker.vm
        for other in self._copies[vm]:
            if other is not worker and other.might_run():
                what = "runs" if other.is_running() else "can still run"
                raise Violation(
                    "I1" if other.is_running() else "I17",
                    f"{vm} starts on {worker.incarnation} (epoch {worker.epoch}) while it {what} "
                    f"on {other.incarnation} (epoch {other.epoch})",
                )
        self._has_right_to_run(worker)
        if not wave_is_whole(worker.memory):
            raise Violation("I5", f"the memory of {vm} is inconsistent on {worker.incarnation}")
        last = self._ran_last.get(vm)
        if last is not None and last is not worker:
            check_follows(worker, last, self.sources)
        if last is not worker:
            how = "boots" if worker.is_cold else "resumes"
            self.on_move(f"{vm} {how} on {worker.incarnation}")
        self._ran_last[vm] = worker

    def _has_right_to_run(self, worker: SimWorker) -> None:
        vm, life = worker.vm, worker.incarnation
        row = self.vms.get(vm)
        if row is None:
            raise Violation("I20", f"{vm} runs on {life} but does not exist in the store")
        if row["owner_incarnation"] != life or worker.epoch > row["epoch"] or not row["live"]:
            raise Violation(
                "I2",
                f"{vm} runs on {life} at epoch {worker.epoch}, but the store has owner "
                f"{row['owner_incarnation']} at epoch {row['epoch']}",
            )
        if row.get("spec", {}).get("saved") is not None:
            raise Violation(
                "I32", f"{vm} runs on {life} while its saved state can still be restored"
            )
        attempt = self._consents.get((vm, life))
        if attempt is not None and self.attempts[attempt]["decision"] == "open":
            raise Violation(
                "I21",
                f"{vm} runs on {life}, which has requested the commit of undecided attempt "
                f"{attempt}",
            )

    # ---- messages

    def agent_says(self, node: NodeName, incarnation: Incarnation, message: FromAgent) -> None:
        match message:
            case ViewAcked():
                self.ballots.acknowledged(message, self.machines[node].disk)
            case Consented(attempt=attempt, vm=vm):
                self._consents[vm, incarnation] = attempt
            case Ended(attempt=attempt, decision=decision):
                self._is_decided(attempt, decision, str(incarnation))
            case VmStopped(vm=vm, epoch=epoch):
                for worker in self._copies.get(vm, ()):
                    if worker.incarnation == incarnation and worker.alive and worker.epoch <= epoch:
                        raise Violation(
                            "I20",
                            f"{incarnation} reported {vm} as stopped, but its worker is alive",
                        )

    def coordinator_says(self, name: str, message: ToAgent) -> None:
        if not isinstance(message, TurnedAway) and self._leaders.get(message.term) != name:
            raise Violation(
                "I8", f"{name} sent a message for term {message.term}, which it never led"
            )
        if isinstance(message, Decided):
            self._is_decided(message.attempt, message.decision, name)

    def _is_decided(self, attempt: AttemptId, decision: Decision, who: str) -> None:
        row = self.attempts.get(attempt)
        known = "unknown" if row is None else row["decision"]
        if known != decision.value:
            raise Violation(
                "I9", f"{who} reported attempt {attempt} as {decision.value}, but it is {known}"
            )

    def persisted(self, node: NodeName, old: NodeRecord, new: NodeRecord) -> None:
        if new.cluster is None and self._truth.get(f"node/{node}").value is None:
            return  # an evicted node clears its record
        if new.highest_term < old.highest_term or new.view < old.view:
            raise Violation(
                "I8" if new.highest_term < old.highest_term else "I18",
                f"the term or view stored on {node} went back: {old} -> {new}",
            )
        self.ballots.persisted(node, old, new)

    # ---- queries

    def source_of(self, attempt: AttemptId) -> SimWorker | None:
        return self.sources.get(attempt)

    def running(self) -> dict[VmName, list[SimWorker]]:
        """Return the running copies of each VM."""
        return {
            vm: [worker for worker in copies if worker.is_running()]
            for vm, copies in self._copies.items()
        }

    def _steppers(self) -> Iterable[SimWorker]:
        return (worker for copies in self.running().values() for worker in copies)

    # ---- liveness

    def attempt_of(self, vm: VmName) -> AttemptId | None:
        row = self.vms.get(vm)
        return None if row is None else row["attempt"]

    def complaints(self) -> list[str]:
        """Return a message for each liveness condition that does not hold; empty once the cluster
        has recovered.
        """
        return [
            *(with_id("L6", text) for text in self._vm_complaints()),
            *(with_id("L4", text) for text in self._attempt_complaints()),
            *(with_id("L6", text) for text in self._view_complaints()),
        ]

    def _vm_complaints(self) -> Iterable[str]:
        for vm, row in sorted(self.vms.items()):
            copies = self._copies.get(VmName(vm), [])
            running = [worker for worker in copies if worker.is_running()]
            owner = (row["owner_incarnation"], row["epoch"])
            if row["wish"] == "off" or row["failed"]:
                if copies or row["live"]:
                    yield f"{vm} should be off but is still on {row['owner_incarnation']}"
            elif len(running) != 1 or len(copies) != 1:
                where = [worker.incarnation for worker in copies]
                yield (
                    f"{vm} has {plural(len(running), 'running copy', 'running copies')} and "
                    f"workers on {where}; its owner is {row['owner_incarnation']}"
                )
            elif (running[0].incarnation, running[0].epoch) != owner:
                yield (
                    f"{vm} runs at epoch {running[0].epoch}, but the store has epoch {row['epoch']}"
                )
        for name, copies in sorted(self._copies.items()):
            if copies and name not in self.vms:
                yield f"{name} was deleted but is still on {copies[0].incarnation}"

    def _attempt_complaints(self) -> Iterable[str]:
        for number, row in sorted(self.attempts.items()):
            if row["ended_at"] is None:
                yield f"attempt {number} of {row['vm']} is {row['decision']} and has not ended"
        for node, machine in sorted(self.machines.items()):
            if machine.agent is not None and machine.agent.streams:
                yield f"{node} still has open streams for attempts {sorted(machine.agent.streams)}"

    def _view_complaints(self) -> Iterable[str]:
        if self.view is None or not self.view["held"]:
            yield "the latest view is not committed"
            return
        for node, machine in sorted(self.machines.items()):
            if node not in self.expected:
                continue
            if machine.agent is None or not self.is_member(machine.agent.incarnation):
                yield f"{node} is not in the view"
            elif machine.disk.view != self.view["number"]:
                yield f"{node} has view {machine.disk.view} instead of view {self.view['number']}"
            elif machine.agent.lease.end_s <= machine.clock.now:
                yield f"{node} has no lease"


def _ignore(_: object) -> None:
    pass
