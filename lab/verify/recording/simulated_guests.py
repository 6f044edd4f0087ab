"""Recording of simulated workers, with the same lines as their shared memory would yield."""

from collections.abc import Callable, Set
from dataclasses import dataclass, replace
from typing import Literal

from lab.verify.checker.record import Guest, Line, Span
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.guest import SimWorker
from protocol.names import Hold

GuestState = Literal["runs", "stands", "gone"]


@dataclass(slots=True)
class Copy:
    """One worker, and the state last written for it."""

    name: str
    node: str
    worker: SimWorker
    since_s: float
    ran_s: float | None = None
    last_written: tuple[object, ...] = ()
    span: Span | None = None
    """The newest span, as of the last line."""

    is_executing: bool = False
    epoch: int = 0


class SimGuestRecorder:
    """Samples all workers after every event.

    Between events, only a lease can expire, and the time of that is known.
    """

    def __init__(self, cluster: SimCluster, write: Callable[[Line], None]) -> None:
        self._cluster, self._write = cluster, write
        self._copies: dict[SimWorker, Copy] = {}
        self._copy_count = 0

    def sample(self, running: Set[SimWorker] = frozenset(), *, refresh: bool = False) -> None:
        """Write the guests that have changed, or with `refresh` all of them.

        Those of `running` are known to run, and are not written merely for a renewed lease.
        """
        now = self._cluster.world.now
        for node, machine in self._cluster.machines.items():
            for worker in machine.workers:
                if worker not in self._copies:
                    self._copy_count += 1
                    name = f"{worker.incarnation}/{self._copy_count}"
                    self._copies[worker] = Copy(name, node, worker, now)
        for copy in list(self._copies.values()):
            if copy.is_executing and copy.worker in running and copy.epoch == copy.worker.epoch:
                continue
            self._sample_copy(copy, now, refresh=refresh)
            if not copy.worker.alive:
                del self._copies[copy.worker]

    def _sample_copy(self, copy: Copy, now: float, *, refresh: bool) -> None:
        worker = copy.worker
        until_s = worker.clock.to_world_time(worker.lease.end_s)
        runs = worker.running and worker.alive
        if runs and not worker.frozen:
            runs = worker.may_run()
            # If it has paused itself since the last sample, it did so when its lease expired.
            ran_s = now if runs else min(now, until_s)
            copy.ran_s = max(copy.ran_s or copy.since_s, ran_s)
        state: GuestState = "runs" if runs else "stands" if worker.alive else "gone"
        held = bool(worker.holds & Hold.ATTEMPT)
        fields = (
            state,
            worker.epoch,
            held,
            worker.throttle,
            worker.frozen,
            until_s if runs else 0.0,
        )
        if fields == copy.last_written and not refresh:
            return
        if not copy.last_written or state != copy.last_written[0]:
            copy.since_s = now
            if runs:
                copy.ran_s = now
        copy.last_written = fields
        copy.epoch = worker.epoch
        copy.span = _newest_span(copy, now, until_s)
        copy.is_executing = worker.is_running()
        ledger = self._cluster.find_ledger(worker)
        guest = Guest(
            at=now,
            vm=worker.vm,
            copy=copy.name,
            node=copy.node,
            epoch=worker.epoch,
            does=state,
            since_s=copy.since_s,
            ran_s=copy.ran_s,
            until_s=until_s,
            steps=worker.steps,
            entries=None if ledger is None else ledger.entries,
            held=held,
            slowed=worker.throttle,
            spans=() if copy.span is None else (copy.span,),
            booted=worker.has_booted or worker.is_cold,
            frozen=worker.frozen or None,
        )
        self._write(guest)


def _newest_span(copy: Copy, now: float, lease_end_s: float) -> Span | None:
    """Begin, extend or end a copy's span, as a real worker does in its shared memory."""
    worker = copy.worker
    span = copy.span
    if worker.is_running():
        if span is not None and copy.is_executing:
            return replace(span, ended_s=now)
        return Span(number=0 if span is None else span.number + 1, began_s=now, ended_s=now)
    if span is None:
        return None
    holds = worker.holds
    if worker.alive and not holds and not worker.frozen:
        holds = Hold.LEASE  # it has paused itself
    names = tuple(str(hold.name).lower() for hold in holds)
    if copy.is_executing:
        # A lease may have expired since the last event. One that ends at 0 was revoked just now.
        ended_s = min(now, lease_end_s) if worker.lease.end_s else now
        return replace(span, ended_s=max(span.began_s, ended_s), holds=names)
    if names and not span.holds:  # it was frozen, and has woken only to pause its guest
        return Span(number=span.number + 1, began_s=now, ended_s=now, holds=names)
    return span
