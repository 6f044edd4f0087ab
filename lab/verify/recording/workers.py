"""Recording of a live lab's guests from their workers' shared memory, which works even while agents
are dead or paused.
"""

import contextlib
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from agent.vm.io.control_block import ControlBlock, LeasePage, Readiness, WorkerState
from lab.deploy.worker_probe import WorkerProbe, all_workers, open_shared
from lab.process.home import LabRecord
from lab.process.procfs import Process, Stat, run_queue_wait_s, stat
from lab.verify.checker.record import Guest, Line, Span
from lab.verify.recording.accesses import AccessRecorder, WrittenBlocks
from lab.verify.recording.programs import process_state
from protocol.errors import ProtocolError
from protocol.names import Hold, VmSpec

REFRESH_INTERVAL_S = 0.25
"""The interval at which an unchanged guest is written again, to update its steps and lease."""


@dataclass(slots=True)
class Copy:
    """One worker and its last sample. Times are on CLOCK_BOOTTIME."""

    worker: WorkerProbe
    accesses: AccessRecorder
    alive_s: float
    changed_s: float = 0.0
    beat_s: float = 0.0
    ran_s: float | None = None
    last_written: tuple[object, ...] = ()
    written_s: float = 0.0
    last_span: int = 0
    is_frozen: bool = False
    starved_s: float = 0.0


class WorkerRecorder:
    """Records the guests of one lab. Call `discover` periodically and `sample` as often as
    possible.

    `offset_s` is the offset from CLOCK_BOOTTIME to steady time. `ledgers` names the VMs whose
    steps are ledger entries on a disk.
    """

    def __init__(self, write: Callable[[Line], None], offset_s: float) -> None:
        self._write, self._offset_s = write, offset_s
        self.ledgers = set[str]()
        self.written = WrittenBlocks()
        self._copies: dict[Process, Copy] = {}
        self._leases: dict[Process, LeasePage] = {}
        self._agents: dict[str, Process] = {}

    def discover(self, lab: LabRecord, now_s: float, among: Sequence[Stat] | None = None) -> None:
        """Look for new workers among these processes, or among all."""
        probes = [probe for copies in all_workers(lab, among).values() for probe in copies]
        pids = {process.pid for process in self._copies} | {probe.process.pid for probe in probes}
        for probe in probes:
            # A worker's child holds its descriptors until it calls exec.
            entry = stat(probe.process.pid)
            if probe.process in self._copies or entry is None or entry.parent in pids:
                probe.close()
            else:
                accesses = AccessRecorder(probe, self._write, self._offset_s, self.written)
                self._copies[probe.process] = Copy(probe, accesses, now_s)
        self._agents = {node.name: node.process for node in lab.nodes}
        for replaced in self._leases.keys() - self._agents.values():
            self._leases.pop(replaced).close()
        for agent in self._agents.values():
            if agent not in self._leases and (page := _open_lease(agent)) is not None:
                self._leases[agent] = page

    def knows(self, process: Process) -> bool:
        return process in self._copies

    def spec_of(self, vm: str, node: str, epoch: int) -> VmSpec | None:
        """Return the specification that a worker has applied, if it is known and can be read."""
        for copy in self._copies.values():
            worker = copy.worker
            is_wanted = (worker.vm, worker.node, worker.control.epoch) == (vm, node, epoch)
            if is_wanted and worker.control.is_spec_applied:
                with contextlib.suppress(OSError, ValueError, ProtocolError):  # being rewritten
                    return worker.control.read_spec()
        return None

    def sample(self, now_s: float, *, refresh: bool = False) -> None:
        """Write the guests that have changed, or with `refresh` all of them."""
        for process, copy in list(self._copies.items()):
            if refresh:
                copy.last_written = ()
            state = process_state(process)
            copy.is_frozen = state == "frozen" or copy.worker.control.is_frozen
            if state != "gone":
                copy.worker.vm = copy.worker.control.new_name or copy.worker.vm
                copy.alive_s = now_s
                self._sample_copy(copy, now_s)
                copy.accesses.sample(now_s)
            else:
                copy.accesses.end(now_s)
                self._write_guest(copy, "gone", copy.alive_s, now_s)
                copy.worker.close()
                del self._copies[process]

    def close(self) -> None:
        for copy in self._copies.values():
            copy.accesses.end(copy.alive_s)
            copy.worker.close()
        for page in self._leases.values():
            page.close()

    def _sample_copy(self, copy: Copy, now_s: float) -> None:
        control = copy.worker.control
        reply, changed_ns, beat_s = control.reply, control.changed_ns, copy.worker.beat_s
        if control.reply != reply or control.changed_ns != changed_ns:
            return  # torn read; the next sample will be consistent
        answered_s = copy.worker.to_boottime_s(changed_ns / 1e9)
        changed_s = answered_s or copy.worker.began_s  # 0 until its first reply
        is_running = reply.state is WorkerState.RUNNING
        if changed_s != copy.changed_s:
            copy.changed_s, copy.beat_s = changed_s, beat_s
            copy.ran_s = changed_s if is_running else copy.ran_s
        elif is_running and beat_s > copy.beat_s:
            # The newest heartbeat may be from the step boundary at which it pauses, so only the
            # previous one proves that it ran.
            copy.ran_s, copy.beat_s = max(copy.beat_s, changed_s), beat_s
        self._write_guest(copy, "runs" if is_running else "stands", changed_s, now_s)

    def _write_guest(
        self, copy: Copy, state: Literal["runs", "stands", "gone"], since_s: float, now_s: float
    ) -> None:
        worker, control = copy.worker, copy.worker.control
        if control.is_boot and not control.beat_ns and not control.span_count:
            return  # it only fills memory so far, and an idle guest's worker never does more
        held, slowed = bool(control.command.holds & Hold.ATTEMPT), control.throttle
        # A guest that has just started publishes its step count at its first step boundary.
        has_steps = control.beat_ns >= control.changed_ns
        readiness = control.readiness
        reset_ns = control.reset_ns
        rebooted_ns = control.rebooted_ns
        fields = (
            reset_ns,
            rebooted_ns,
            worker.vm,
            readiness,
            state,
            since_s,
            control.epoch,
            held,
            slowed,
            control.span_count,
            copy.is_frozen,
            has_steps,
        )
        if fields == copy.last_written and now_s < copy.written_s + REFRESH_INTERVAL_S:
            return
        copy.last_written, copy.written_s = fields, now_s
        lease = self._leases.get(self._agents.get(worker.node, worker.process))
        if state != "gone":
            # A worker that waits for an answer of QEMU is as late as QEMU's main thread.
            pids = filter(None, (worker.process.pid, control.tracked_pid))
            copy.starved_s = max(copy.starved_s, sum(map(run_queue_wait_s, pids)))
        ready_s = worker.to_boottime_s(control.ready_ns / 1e9) + self._offset_s
        reset_s = worker.to_boottime_s(reset_ns / 1e9) + self._offset_s
        rebooted_s = worker.to_boottime_s(rebooted_ns / 1e9) + self._offset_s
        has_boot = readiness is not Readiness.NO_BOOT
        guest = Guest(
            at=now_s + self._offset_s,
            vm=worker.vm,
            copy=worker.copy,
            node=worker.node,
            epoch=control.epoch,
            does=state,
            since_s=since_s + self._offset_s,
            ran_s=None if copy.ran_s is None else copy.ran_s + self._offset_s,
            until_s=0.0 if lease is None else worker.to_boottime_s(lease.end_s) + self._offset_s,
            steps=control.steps if has_steps else None,
            entries=control.steps if worker.vm in self.ledgers else None,
            held=held,
            slowed=slowed,
            spans=self._read_spans(copy),
            booted=control.is_boot,
            frozen=copy.is_frozen or None,
            reports_ready=readiness is not Readiness.UNKNOWN if has_boot else None,
            ready_s=ready_s if readiness is Readiness.READY else None,
            reset_s=reset_s if reset_ns else None,
            rebooted_s=rebooted_s if rebooted_ns > reset_ns else None,
            starved_s=copy.starved_s,
            disk_since_s=None if state == "gone" else copy.accesses.waiting_since_s(),
            ended_by=_ended_by(control) if state == "gone" else None,
            lost_data=control.reason if state == "gone" and control.has_lost_data else None,
        )
        self._write(guest)

    def _read_spans(self, copy: Copy) -> tuple[Span, ...] | None:
        worker = copy.worker
        spans = worker.control.read_spans(copy.last_span)
        if not spans:
            return () if copy.ran_s is None else None
        copy.last_span = spans[-1].number
        return tuple(
            Span(
                number=span.number,
                began_s=worker.to_boottime_s(span.began_ns / 1e9) + self._offset_s,
                ended_s=worker.to_boottime_s(span.ended_ns / 1e9) + self._offset_s,
                holds=tuple(str(hold.name).lower() for hold in span.holds),
            )
            for span in spans
        )


def _ended_by(control: ControlBlock) -> Literal["guest", "agent"] | None:
    if control.reply.state is WorkerState.ENDED:
        return "agent" if control.power_button_presses else "guest"
    return "agent" if control.is_dismissed else None


def _open_lease(agent: Process) -> LeasePage | None:
    """Open an agent's lease page. Return None if it has none yet or has exited."""
    return open_shared(agent, "lease", LeasePage.open_readonly, os.O_RDONLY)
