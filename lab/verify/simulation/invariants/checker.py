"""Check the invariants of a simulated cluster after every event.

docs/internals/invariants.md lists them by id, and docs/internals/protocol.md explains why they
hold. The checks are incremental: hooks report each change as it happens. A guest is checked when it
starts or resumes, because two copies can overlap only if one starts while the other runs.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from agent.actions import NodeRecord
from coordinator.store.interface import Applied, Result, Row, Txn
from lab.verify.simulation.guest import SimWorker, is_wave_consistent
from lab.verify.simulation.invariants.aborts import AbortChecker
from lab.verify.simulation.invariants.continuity import check_continuity
from lab.verify.simulation.invariants.limits import SlotChecker, check_assigned, check_throttle
from lab.verify.simulation.invariants.moves import MoveChecker
from lab.verify.simulation.invariants.votes import VoteChecker
from lab.verify.simulation.running_guests import RunningGuests
from lab.verify.simulation.store import MemoryStore, Writes
from lab.verify.simulation.violation import Violation, with_id
from lab.verify.simulation.world import World
from protocol.messages import (
    CommitRequest,
    Decided,
    Ended,
    FailVm,
    FromAgent,
    HelloRejected,
    SaveVm,
    StopVm,
    ToAgent,
    ViewAcked,
    VmStopped,
)
from protocol.names import AttemptId, Decision, Hold, Incarnation, NodeName, VmName
from protocol.units import plural

if TYPE_CHECKING:
    from lab.verify.simulation.node import SimMachine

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

    def __init__(self, world: World, store: CheckedStore) -> None:
        self.world = world
        self._store = store
        self.vms: dict[str, Value] = {}
        self.attempts: dict[int, Value] = {}
        self.view: Value | None = None
        self.machines: Mapping[NodeName, SimMachine] = {}
        self.expected_members: set[NodeName] = set()
        """The nodes that must be in the view once the cluster has recovered."""

        self.boots: Counter[VmName] = Counter()
        """How often each VM has started with empty memory."""

        self.votes = VoteChecker()
        self.moves = MoveChecker(store)
        self.aborts = AbortChecker(self.attempts)
        self.on_attempt_opened: Callable[[AttemptId], None] = _ignore
        """Called when an attempt's row is created."""

        self.on_log: Callable[[str], None] = _ignore
        """Called with a log line when a VM changes owner, an attempt is decided or a new copy
        starts.
        """

        self.on_worker_exit: Callable[[SimWorker], None] = _ignore
        """Called when a worker exits."""

        self.running_guests = RunningGuests(world, self._running_workers)
        self._changed: list[Row] = []
        self._may_overcommit = False
        self._copies: dict[VmName, list[SimWorker]] = {}
        self._ran_last: dict[VmName, SimWorker] = {}
        self.sources: dict[AttemptId, SimWorker] = {}
        self._commit_requests: dict[tuple[VmName, Incarnation], AttemptId] = {}
        self._owners: dict[tuple[str, int], str] = {}
        self._views: dict[int, Any] = {}
        self._slots = SlotChecker(store)
        self._leaders: dict[int, str] = {}
        store.on_change("term", self._check_term)
        for prefix in ("vm/", "attempt/", "view"):
            store.on_change(prefix, self._changed.append)

    def after_event(self) -> None:
        """Check the rows that changed, treating those of one transaction together."""
        if not self._changed:
            return
        rows, self._changed[:] = list(self._changed), []
        for row in rows:
            if row.key == "view":
                self._check_view_row(row.value)
        attempts = {row.key: row.value for row in rows if row.key.startswith("attempt/")}
        for key, value in attempts.items():
            assert value is not None, "attempt rows are never deleted"
            self._check_attempt_row(int(key.removeprefix("attempt/")), value)
        for row in rows:
            if row.key.startswith("vm/"):
                self._check_vm_row(row.key.removeprefix("vm/"), row.value, attempts.values())
                self._may_overcommit |= bool(
                    {"assigned_bytes", "reservation"} & {*(row.value or ())}
                )
        if not self._may_overcommit:
            return
        owners = {row.value["owner"] for row in rows if row.key.startswith("vm/") and row.value}
        for node, machine in self.machines.items():
            if node in owners:  # no other node's total has grown
                check_assigned(self.vms, node, machine.config.memory_bytes)

    # ---- rows

    def _check_term(self, row: Row) -> None:
        """Check that each term has one leader and is higher than all earlier terms."""
        assert row.value is not None
        term, leader = row.value["term"], row.value["leader"]
        if term in self._leaders or term < max(self._leaders, default=0):
            raise Violation("I8", f"{leader} took term {term} after term {max(self._leaders)}")
        self._leaders[term] = leader

    def _check_vm_row(self, vm: str, new: Value | None, decided: Iterable[Value | None]) -> None:
        old = self.vms.get(vm)
        if new is None:
            self._check_vm_deletion(vm)
            return
        self.vms[vm] = new
        if old is None or (old["owner_incarnation"], old["live"]) != (
            new["owner_incarnation"],
            new["live"],
        ):
            owner = f"is owned by {new['owner_incarnation']}" if new["live"] else "has no owner"
            self.on_log(f"{vm} {owner} at epoch {new['epoch']}")
        incarnation, epoch = new["owner_incarnation"], new["epoch"]
        if old is not None and epoch < old["epoch"]:
            raise Violation("I2", f"the epoch of {vm} went from {old['epoch']} back to {epoch}")
        if incarnation is None:
            return
        if self._owners.setdefault((vm, epoch), incarnation) != incarnation:
            raise Violation(
                "I2",
                f"epoch {epoch} of {vm} has two owners: {self._owners[vm, epoch]} and "
                f"{incarnation}",
            )
        if old is None or (old["owner_incarnation"] == incarnation and old["live"] == new["live"]):
            return
        if new["live"] and not self.is_member(incarnation):
            raise Violation(
                "I20", f"{vm} was assigned to {incarnation}, which is not in the committed view"
            )
        if old["live"] and old["owner_incarnation"] != incarnation:
            committed = any(
                value is not None
                and value["vm"] == vm
                and value["decision"] == "committed"
                and value["target_incarnation"] == incarnation
                for value in decided
            )
            if not committed and self.is_member(old["owner_incarnation"]):
                raise Violation(
                    "I20",
                    f"{vm} was taken from {old['owner_incarnation']}, which is still a member and "
                    "has not released it",
                )

    def _check_vm_deletion(self, vm: str) -> None:
        old = self.vms.pop(vm, None)
        if old is not None and old["live"]:
            raise Violation("I20", f"{vm} was deleted while {old['owner_incarnation']} owned it")
        self._ran_last.pop(VmName(vm), None)
        self._owners = {
            key: incarnation for key, incarnation in self._owners.items() if key[0] != vm
        }

    def _check_attempt_row(self, number: int, new: Value) -> None:
        old = self.attempts.get(number)
        self.attempts[number] = new
        if old is not None and old["decision"] not in ("open", new["decision"]):
            raise Violation(
                "I9", f"attempt {number} changed from {old['decision']} to {new['decision']}"
            )
        if new["decision"] != "open" and (old is None or old["decision"] == "open"):
            self.on_log(f"attempt {number} is {new['decision']}")
        if new["decision"] == "committed" and (old is None or old["decision"] == "open"):
            self._check_commit(number, new)
        if (old is None) and new["ended_at"] is None:
            self._slots.on_opened(number, new["source"], new["target"])
            self.aborts.on_attempt_opened(number, self._copies.get(VmName(new["vm"]), []))
            self.on_attempt_opened(AttemptId(number))
        elif new["ended_at"] is not None:
            check_throttle(number, self._copies.get(VmName(new["vm"]), []), self.vms)
            self._slots.on_ended(number)

    def _check_commit(self, number: int, row: Value) -> None:
        source = self._ran_last.get(VmName(row["vm"]))
        if source is None or source.incarnation != row["source_incarnation"]:
            return
        if source.is_running() or (source.alive and not source.holds & Hold.ATTEMPT):
            raise Violation("I21", f"attempt {number} was committed while the guest was not paused")

    def _check_view_row(self, new: Value | None) -> None:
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
                self.votes.on_view_committed(new, before)
            self._check_no_lease_outside(new)

    def _check_no_lease_outside(self, view: Value) -> None:
        """Check that no incarnation outside a committed view has a lease, by its own clock, or runs
        a guest.
        """
        for machine in self.machines.values():
            agent = machine.agent
            if agent is not None and not self.is_member(agent.incarnation):
                left_s = machine.clock.to_world_time(agent.lease.end_s) - self.world.now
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

    def on_guest_created(self, worker: SimWorker) -> None:
        self._copies.setdefault(worker.vm, []).append(worker)

    def on_guest_ended(self, worker: SimWorker) -> None:
        self._copies[worker.vm].remove(worker)
        self.aborts.forget(worker)
        self.on_worker_exit(worker)

    def check_memory(self, worker: SimWorker) -> None:
        if not is_wave_consistent(worker.memory):
            raise Violation(
                "I5", f"the memory of {worker.vm} is inconsistent on {worker.incarnation}"
            )

    def on_last_pages_sent(self, attempt: AttemptId, worker: SimWorker) -> None:
        """Record the source worker, whose pages the target must match from now on."""
        self.sources[attempt] = worker

    def on_guest_start(self, worker: SimWorker) -> None:
        """Check a copy that is about to start or resume."""
        self.running_guests.invalidate(worker)
        vm = worker.vm
        for other in self._copies[vm]:
            if other is not worker and other.might_run():
                what = "runs" if other.is_running() else "can still run"
                raise Violation(
                    "I1" if other.is_running() else "I17",
                    f"{vm} starts on {worker.incarnation} (epoch {worker.epoch}) while it {what} "
                    f"on {other.incarnation} (epoch {other.epoch})",
                )
        if worker.is_kept and not worker.is_cold and self._ran_last.get(vm) is not worker:
            raise Violation("I34", f"{worker.incarnation} resumes a kept {vm} that has run since")
        if worker.is_kept and worker.missing:
            raise Violation("I34", f"{worker.incarnation} resumes a kept {vm} that lacks pages")
        self._check_may_run(worker)
        if not is_wave_consistent(worker.memory):
            raise Violation("I5", f"the memory of {vm} is inconsistent on {worker.incarnation}")
        last = self._ran_last.get(vm)
        if last is not None and last is not worker:
            check_continuity(worker, last, self.sources)
        if last is not worker:
            self.boots[vm] += worker.is_cold
            verb = "boots" if worker.is_cold else "resumes"
            self.on_log(f"{vm} {verb} on {worker.incarnation}")
        self._ran_last[vm] = worker

    def on_guest_arrived_paused(self, worker: SimWorker) -> None:
        """Check a migrated copy that stays paused. It takes the place of the one that ran last."""
        if (last := self._ran_last.get(worker.vm)) is not None:
            check_continuity(worker, last, self.sources)
        self._ran_last[worker.vm], worker.attempt = worker, None

    def _check_may_run(self, worker: SimWorker) -> None:
        vm, incarnation = worker.vm, worker.incarnation
        row = self.vms.get(vm)
        if row is None:
            raise Violation("I20", f"{vm} runs on {incarnation} but does not exist in the store")
        if (
            row["owner_incarnation"] != incarnation
            or worker.epoch > row["epoch"]
            or not row["live"]
        ):
            raise Violation(
                "I2",
                f"{vm} runs on {incarnation} at epoch {worker.epoch}, but the store has owner "
                f"{row['owner_incarnation']} at epoch {row['epoch']}",
            )
        if row.get("spec", {}).get("saved") is not None:
            raise Violation(
                "I32", f"{vm} runs on {incarnation} while its saved state can still be restored"
            )
        attempt = self._commit_requests.get((vm, incarnation))
        if attempt is not None and self.attempts[attempt]["decision"] == "open":
            raise Violation(
                "I21",
                f"{vm} runs on {incarnation}, which has requested the commit of undecided attempt "
                f"{attempt}",
            )

    # ---- messages

    def on_agent_message(
        self, node: NodeName, incarnation: Incarnation, message: FromAgent
    ) -> None:
        match message:
            case ViewAcked():
                self.votes.on_view_acked(message, self.machines[node].disk)
            case CommitRequest(attempt=attempt, vm=vm):
                self._commit_requests[vm, incarnation] = attempt
            case Ended(attempt=attempt, decision=decision):
                self._check_decision(attempt, decision, str(incarnation))
            case VmStopped(vm=vm, epoch=epoch):
                for worker in self._copies.get(vm, ()):
                    if worker.incarnation == incarnation and worker.alive and worker.epoch <= epoch:
                        raise Violation(
                            "I20",
                            f"{incarnation} reported {vm} as stopped, but its worker is alive",
                        )

    def on_coordinator_message(self, name: str, message: ToAgent) -> None:
        if not isinstance(message, HelloRejected) and self._leaders.get(message.term) != name:
            raise Violation(
                "I8", f"{name} sent a message for term {message.term}, which it never led"
            )
        if isinstance(message, Decided):
            self._check_decision(message.attempt, message.decision, name)
        elif isinstance(message, StopVm | SaveVm | FailVm):
            for worker in self._copies.get(message.vm, ()):
                if worker.incarnation == message.incarnation:
                    self.aborts.excuse(worker)

    def _check_decision(self, attempt: AttemptId, decision: Decision, sender: str) -> None:
        row = self.attempts.get(attempt)
        known = "unknown" if row is None else row["decision"]
        if known != decision.value:
            raise Violation(
                "I9", f"{sender} reported attempt {attempt} as {decision.value}, but it is {known}"
            )

    def on_persist(self, node: NodeName, old: NodeRecord, new: NodeRecord) -> None:
        if new.cluster is None and self._store.get(f"node/{node}").value is None:
            return  # an evicted node clears its record
        if new.highest_term < old.highest_term or new.view < old.view:
            raise Violation(
                "I8" if new.highest_term < old.highest_term else "I18",
                f"the term or view stored on {node} went back: {old} -> {new}",
            )
        self.votes.on_persist(node, old, new)

    # ---- queries

    def source_worker(self, attempt: AttemptId) -> SimWorker | None:
        return self.sources.get(attempt)

    def running(self) -> dict[VmName, list[SimWorker]]:
        """Return the running copies of each VM."""
        return {
            vm: [worker for worker in copies if worker.is_running()]
            for vm, copies in self._copies.items()
        }

    def _running_workers(self) -> Iterable[SimWorker]:
        return (worker for copies in self.running().values() for worker in copies)

    # ---- liveness

    def current_attempt(self, vm: VmName) -> AttemptId | None:
        row = self.vms.get(vm)
        return None if row is None else row["attempt"]

    def problems(self) -> list[str]:
        """Return a message for each liveness condition that does not hold; empty once the cluster
        has recovered.
        """
        return [
            *(with_id("L6", text) for text in self._vm_problems()),
            *(with_id("L4", text) for text in self._attempt_problems()),
            *(with_id("L6", text) for text in self._view_problems()),
            *(with_id("L13", text) for text in self.moves.pending),
        ]

    def _vm_problems(self) -> Iterable[str]:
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

    def _attempt_problems(self) -> Iterable[str]:
        for number, row in sorted(self.attempts.items()):
            if row["ended_at"] is None:
                yield f"attempt {number} of {row['vm']} is {row['decision']} and has not ended"
        for node, machine in sorted(self.machines.items()):
            if machine.agent is not None and machine.agent.streams:
                yield f"{node} still has open streams for attempts {sorted(machine.agent.streams)}"

    def _view_problems(self) -> Iterable[str]:
        if self.view is None or not self.view["held"]:
            yield "the latest view is not committed"
            return
        for node, machine in sorted(self.machines.items()):
            if node not in self.expected_members:
                continue
            if machine.agent is None or not self.is_member(machine.agent.incarnation):
                yield f"{node} is not in the view"
            elif machine.disk.view != self.view["number"]:
                yield f"{node} has view {machine.disk.view} instead of view {self.view['number']}"
            elif machine.agent.lease.end_s <= machine.clock.now:
                yield f"{node} has no lease"


def _ignore(_: object) -> None:
    pass
