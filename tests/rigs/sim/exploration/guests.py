"""A minimal model of one machine's workers: just enough to decide which guests run."""

from dataclasses import dataclass, field

from agent.vm.holds import may_run
from protocol.names import AttemptId, Epoch, Hold, VmName


@dataclass(slots=True)
class Guest:
    """One worker. `memory` identifies the content of its pages; each cold boot gets a new value."""

    vm: VmName
    epoch: Epoch
    holds: Hold
    memory: str
    attempt: AttemptId | None = None
    is_created: bool = False
    has_source: bool = False
    """A source has connected; further connections are rejected."""

    lacks_pages: bool = False
    awaits_late_pages: bool = False
    """The final list of stale pages has not arrived yet."""

    is_fetching: bool = False

    is_ended: bool = False
    """The guest has ended, but its pages are kept for post-copy."""


@dataclass(slots=True)
class Guests:
    """All workers of a machine. They exit with its agent."""

    lease_end_s: float = 0.0
    by_vm: dict[VmName, Guest] = field(default_factory=dict)

    def is_running(self, now: float) -> bool:
        return any(self.is_guest_running(guest, now) for guest in self.by_vm.values())

    def is_guest_running(self, guest: Guest, now: float) -> bool:
        return (
            guest.is_created and not guest.is_ended and may_run(guest.holds, self.lease_end_s, now)
        )
