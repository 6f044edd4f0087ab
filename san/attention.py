"""Unit attentions: conditions reported to a nexus before its next command runs (SAM-5, 5.14)."""

from protocol.scsi.sense import NEXUS_LOSS, POWER_ON, UNIT_RESET, Sense
from san.nexus import Nexus

RESETS = (POWER_ON, UNIT_RESET)


class UnitAttentions:
    """A queue of unit attentions for each nexus, without duplicates."""

    def __init__(self) -> None:
        self._waiting: dict[Nexus, list[Sense]] = {}
        self._known: set[Nexus] = set()

    def on_login(self, nexus: Nexus) -> None:
        """Queue POWER ON for a new nexus, or I_T NEXUS LOSS for one that has logged in before."""
        self.add(nexus, NEXUS_LOSS if nexus in self._known else POWER_ON)
        self._known.add(nexus)

    def known(self) -> tuple[Nexus, ...]:
        return tuple(sorted(self._known, key=repr))

    def add(self, nexus: Nexus, sense: Sense) -> None:
        """Queue a unit attention. A reset supersedes those already queued."""
        waiting = self._waiting.setdefault(nexus, [])
        if sense in RESETS:
            waiting.clear()
        if sense not in waiting:
            waiting.append(sense)

    def has_pending(self, nexus: Nexus) -> bool:
        return bool(self._waiting) and nexus in self._waiting

    def take(self, nexus: Nexus) -> Sense | None:
        """Remove and return the oldest unit attention, if any."""
        waiting = self._waiting.get(nexus)
        if not waiting:
            return None
        sense = waiting.pop(0)
        if not waiting:
            del self._waiting[nexus]
        return sense
