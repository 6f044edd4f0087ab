"""What the lab asks of its Linux guests, for their faults and for resets between tests.

The cluster knows nothing of this. The lab keeps the wanted state in a file that all nodes read, so
it follows a VM through migrations and failovers. While the state that a guest has applied differs,
or its clock is off, its worker raises a flag and keeps this line in the guest's first page, for
`/etc/requests`:

```text
hvlab-rq1 beat is-killed shift lab-time beat step slew beat
```

Times are in microseconds. The guest moves its clock by each change of the shift, and corrects it
by the step and the slew. A guest of 0.9.0 reads only the first six words, and uses the lab's time
in the first request of a boot. `expects_restore` has a flag of its own.
"""

from dataclasses import dataclass, replace
from typing import Self

from agent.vm.qemu.time_sync import Correction

REQUEST_AT = 1792
REQUEST_BYTES = 256
NO_REQUEST = b" " * REQUEST_BYTES


@dataclass(frozen=True, slots=True)
class GuestRequest:
    """The wanted state of one guest. `identity` is that of `vm_identity`."""

    identity: str
    is_frozen: bool = False
    is_program_killed: bool = False
    shift_s: float = 0.0
    """By how much faults have moved its clock."""

    catch_up_s: float = 0.0
    """By how much the last reset has moved its clock, so that it agrees with the others."""


@dataclass(frozen=True, slots=True)
class LabRequests:
    revision: int = 0
    """Rises with each change. It is 0 in a lab that has never asked for anything."""

    expects_restore: bool = False
    """The guests are about to be saved. When this ends, they know that they were restored."""

    holds_clocks: bool = False
    """A reset has yet to say from which time the guests go on, so none is synchronized."""

    clock_offset_s: float = 0.0
    """The guests' time minus the host's. It is negative after a reset."""

    guests: tuple[GuestRequest, ...] = ()

    def of(self, identity: str) -> GuestRequest:
        known = (guest for guest in self.guests if guest.identity == identity)
        return next(known, GuestRequest(identity))

    def with_guest(self, changed: GuestRequest) -> Self:
        others = (guest for guest in self.guests if guest.identity != changed.identity)
        return replace(self, guests=(*others, changed))

    def clock_offset_of(self, identity: str) -> float:
        """Return the offset from the host's time that this guest is to have."""
        return self.clock_offset_s + self.of(identity).shift_s

    def shift_us_of(self, identity: str) -> int:
        guest = self.of(identity)
        return round((guest.shift_s + guest.catch_up_s) * 1e6)

    def state_of(self, identity: str) -> str:
        """Return the words that the guest reports once it has applied the request."""
        return f"{self.of(identity).is_program_killed:d} {self.shift_us_of(identity)}"

    def pending_shift_s(self, identity: str, applied: str) -> float:
        """Return by how much a guest that reports these words has yet to move its clock."""
        match applied.split():
            case [_, shift_us] if shift_us.removeprefix("-").isdigit():
                return (self.shift_us_of(identity) - int(shift_us)) / 1e6
        return 0.0


def request_line(beat: int, state: str, lab_time_s: float, correction: Correction) -> bytes:
    """With a `lab_time_s` of 0, a guest of 0.9.0 that has just booted keeps its time."""
    step_us = round(correction.step_s * 1e6)
    slew_us = round(correction.slew_s * 1e6)
    line = f"hvlab-rq1 {beat} {state} {round(lab_time_s * 1e6)} {beat} {step_us} {slew_us} {beat}"
    return line.encode().ljust(REQUEST_BYTES)
