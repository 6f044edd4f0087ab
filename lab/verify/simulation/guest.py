"""A simulated VM worker: a few pages, a guest that runs the wave workload, and the lease check.

The guest is evaluated lazily: `advance` computes its steps from how long it was allowed to run.
Page 0 holds the step count. After `s` steps over `n` data pages each holds `s // n`, and the first
`s % n` of them hold one more.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from agent.vm.holds import may_run
from agent.vm.throttle import withheld_share
from lab.verify.simulation.world import Clock, World
from protocol.names import (
    PAGE_BYTES,
    AttemptId,
    Epoch,
    Fill,
    Hold,
    Incarnation,
    VmName,
    VmSpec,
    Workload,
)

WAVE_PAGES = 16
PAGES_MAX, MODEL_PAGES = 64, 8
"""A guest with more than `PAGES_MAX` pages has `MODEL_PAGES` here, whatever its size."""


@dataclass(slots=True)
class LeasePage:
    """The lease expiry that an agent shares with its workers. Each incarnation has its own."""

    end_s: float = 0.0


def wave_vm(steps_per_s: int, seed: int = 1, pages: int = WAVE_PAGES) -> VmSpec:
    """Return a VM with the wave workload, whose memory can be checked for consistency."""
    work = Workload("wave", steps_per_s * PAGE_BYTES)
    return VmSpec(pages * PAGE_BYTES, work, Fill.ZERO, seed)


def is_wave_consistent(pages: Sequence[int]) -> bool:
    """Return whether every page matches the step count on page 0."""
    rounds, position = divmod(pages[0], len(pages) - 1)
    return pages[1 : position + 1] == [rounds + 1] * position and pages[position + 1 :] == [
        rounds
    ] * (len(pages) - 1 - position)


class SimWorker:
    """One copy of a VM on one machine.

    It runs only while `may_run` allows it, by that machine's clock.
    """

    __slots__ = (
        "advanced_to_s",
        "alive",
        "attempt",
        "clock",
        "dirty",
        "epoch",
        "frozen",
        "has_booted",
        "holds",
        "incarnation",
        "is_cold",
        "is_kept",
        "is_restored",
        "lease",
        "missing",
        "on_missing",
        "on_resumed",
        "on_start",
        "on_stop",
        "origin",
        "pages",
        "pending_steps",
        "rate",
        "running",
        "spec",
        "throttle",
        "vm",
        "world",
    )

    def __init__(
        self,
        world: World,
        clock: Clock,
        lease: LeasePage,
        incarnation: Incarnation,
        vm: VmName,
        epoch: Epoch,
        spec: VmSpec,
        holds: Hold,
    ) -> None:
        self.world = world
        self.clock = clock
        self.lease = lease
        self.incarnation = incarnation
        self.vm = vm
        self.epoch = epoch
        self.spec = spec
        self.holds = holds
        self.pages = [0] * (spec.booted_pages if spec.booted_pages <= PAGES_MAX else MODEL_PAGES)
        self.dirty = 0
        self.rate = spec.workload.rate_bytes_per_s / PAGE_BYTES
        self.throttle = 0.0
        self.alive = True
        self.frozen = False
        self.running = False
        self.is_cold = True
        """True if the guest boots from scratch and not from migrated or saved pages."""

        self.has_booted = False
        """True once the guest has run, if it was cold then."""

        self.is_restored = False
        """True if the guest's pages came from a saved state."""

        self.is_kept = False
        """True if an earlier incarnation of its agent started it."""

        self.attempt: AttemptId | None = None
        """The attempt that fills the guest's pages; None once the guest has run here."""

        self.on_start: Callable[[SimWorker], None] = _ignore
        """Checker hook, called when the guest starts or resumes."""

        self.on_stop: Callable[[SimWorker], None] = _ignore
        """Called when the guest stops. A lease expiry is noticed only at the next `advance`."""

        self.on_resumed: Callable[[], None] | None = None
        """One-shot agent hook, called when the guest next starts running."""

        self.missing = 0
        """Bitmask of pages that have not arrived.

        `on_missing` gets the page that the guest blocks on.
        """

        self.on_missing: Callable[[int], None] = _ignore
        self.origin: SimWorker | None = None
        """The post-copy source, which has the missing pages."""

        self.advanced_to_s = world.now
        self.pending_steps = 0.0

    @property
    def steps(self) -> int:
        return self.pages[0]

    @property
    def memory(self) -> list[int]:
        """The pages as the guest sees them: it blocks on a missing page, so it gets the
        source's.
        """
        if self.origin is None:
            return self.pages
        return [
            self.origin.pages[index] if self.missing >> index & 1 else page
            for index, page in enumerate(self.pages)
        ]

    @property
    def is_idling(self) -> bool:
        """Whether the guest runs, as far as its lease allows, and writes nothing."""
        return self.running and not self.rate and not self.frozen

    def may_run(self) -> bool:
        return (
            self.alive and not self.frozen and may_run(self.holds, self.lease.end_s, self.clock.now)
        )

    def is_running(self) -> bool:
        """Return whether the guest is executing at this instant."""
        return self.running and self.may_run()

    def might_run(self) -> bool:
        """Return whether the guest could run if its process were not frozen: it has no pause
        reason, and its lease is valid by its own clock.
        """
        return self.alive and may_run(self.holds, self.lease.end_s, self.clock.now)

    def advance(self) -> None:
        """Apply the steps made since the last call.

        If the lease expired meanwhile, count only up to then.
        """
        now = self.world.now
        if self.running:
            until = now
            if not self.frozen and not self.may_run():
                self._stop()
                until = min(
                    now, max(self.advanced_to_s, self.clock.to_world_time(self.lease.end_s))
                )
            if not self.frozen:
                pace = 1.0 - withheld_share(self.throttle, self.spec.processor_limit)
                self.pending_steps += (until - self.advanced_to_s) * self.rate * pace
                if self.pending_steps >= 1.0:
                    count = int(self.pending_steps)
                    self.pending_steps -= count
                    self.step(count)
        self.advanced_to_s = now

    def _steps_before_fault(self, count: int) -> int:
        """Return how many of `count` steps can be made before the first missing page."""
        size = len(self.pages) - 1
        for done in range(count):
            page = 1 + (self.pages[0] + done) % size
            if self.missing >> page & 1:
                self.on_missing(page)
                return done
        return count

    def step(self, count: int) -> None:
        if self.missing:
            count = self._steps_before_fault(count)
        pages = self.pages
        size = len(pages) - 1
        rounds, rest = divmod(count, size)
        position = pages[0] % size
        pages[0] += count
        if rounds:
            for index in range(1, size + 1):
                pages[index] += rounds
            self.dirty = (1 << size + 1) - 1
        for offset in range(rest):
            index = 1 + (position + offset) % size
            pages[index] += 1
            self.dirty |= 1 << index
        self.dirty |= 1

    def update_run_state(self) -> None:
        """Start or stop the guest according to its pause reasons and lease, as at an instruction
        boundary.
        """
        self.advance()
        if not self.running and self.may_run():
            self.running = True
            self.on_start(self)
            self.has_booted |= self.is_cold
            self.is_cold, self.attempt = False, None
            if self.on_resumed is not None:
                callback, self.on_resumed = self.on_resumed, None
                callback()

    def set_holds(self, epoch: Epoch, holds: Hold) -> None:
        """Apply a new epoch and pause reasons immediately."""
        self.advance()
        self.epoch, self.holds = epoch, holds
        if holds:
            self._stop()
        else:
            self.update_run_state()

    def set_throttle(self, share: float) -> None:
        """Take `share` (0 to 1) of the guest's CPU time from now on."""
        self.advance()
        self.throttle = share

    def set_processor_limit(self, percent: int) -> None:
        self.advance()
        self.spec = replace(self.spec, processor_limit=percent)

    def freeze(self) -> None:
        self.advance()
        self.frozen = True
        self.on_stop(self)

    def thaw(self) -> None:
        self.frozen = False
        self.advanced_to_s = self.world.now
        if self.running:
            # It was frozen while running, so it must check the lease before its next step.
            self._stop()
            self.update_run_state()

    def end(self) -> None:
        self.advance()
        self.alive = False
        self._stop()

    def _stop(self) -> None:
        self.running = False
        self.on_stop(self)


def _ignore(_: SimWorker | int) -> None:
    pass
