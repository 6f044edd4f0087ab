"""Time synchronization: how far a guest's clock is off, and how the guest is to correct it.

A guest's clock stands still in a pause. On a busy host any reading of it can be late, so a reading
is a range, and only the error that is certain is corrected. No step can then overshoot, which
matters because a clock that is ahead is only slewed.
"""

import math
from dataclasses import dataclass

STEP_MIN_S = 0.03
"""A clock that lags by this much is stepped forwards."""

LAG_MAX_S = 0.06
"""After a pause, the clock is read again and again until it cannot lag by more."""

WARM_UP_S = 0.3
"""After a migration, QEMU translates the code of the guest's servers again while clients wait.

A correction starts programs, whose code would be translated in the same wait. So it comes later.
"""

SLEW_S = 0.005
SLEW_INTERVAL_S = 10.0
"""Linux slews by 500 ppm, so it takes this long for `SLEW_S`."""


@dataclass(frozen=True, slots=True)
class Offset:
    """The least and the most by which a guest's clock can be ahead of another."""

    least_s: float
    most_s: float

    def moved(self, by_s: float) -> "Offset":
        return Offset(self.least_s + by_s, self.most_s + by_s)


@dataclass(frozen=True, slots=True)
class Correction:
    """Even one that changes nothing has the guest report its time again."""

    step_s: float = 0.0
    slew_s: float = 0.0


class TimeSync:
    """The state of one guest from a boot or a resume to its next pause."""

    def __init__(self) -> None:
        self.offset: Offset | None = None
        """From the host's clock, at the latest report. None until the guest has made a new one."""

        self.is_checked = False
        """The clock is known not to lag."""

        self._beat: int | None = None
        self._read_s = 0.0
        self._slewed_beat: int | None = None
        self._slewed_s = -math.inf

    def note_report(self, beat: int, clock_s: float, *, began_s: float, ended_s: float) -> None:
        """Take a report that was read between two times of the host.

        The guest reads its clock after it has published the beat, and so after our previous read.
        The first report can be of any age.
        """
        if self._beat not in (None, beat):
            self.offset = Offset(clock_s - ended_s, clock_s - self._read_s)
        self._beat = beat
        self._read_s = began_s

    def correct(self, wanted_s: float, now_s: float, *, has_just_booted: bool) -> Correction | None:
        """Return the answer to the latest report, for a clock that is to have this offset."""
        if self.offset is None:
            return Correction()
        error = self.offset.moved(-wanted_s)
        if error.most_s <= -STEP_MIN_S or (has_just_booted and error.least_s >= STEP_MIN_S):
            self.is_checked = False
            return Correction(step_s=-error.most_s)
        self.is_checked |= error.least_s >= -LAG_MAX_S
        if not self.is_checked:
            return Correction()
        return self._slew(error, now_s)

    def _slew(self, error: Offset, now_s: float) -> Correction | None:
        if error.least_s < 2 * SLEW_S and error.most_s > -2 * SLEW_S:
            return None
        if now_s - self._slewed_s >= SLEW_INTERVAL_S:
            self._slewed_beat = self._beat
            self._slewed_s = now_s
        if self._slewed_beat != self._beat:
            return None
        return Correction(slew_s=math.copysign(SLEW_S, -error.least_s))
