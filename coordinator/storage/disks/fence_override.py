"""An operator's oath in place of a fence: the one way by which anything moves without it.

Keys of lives that left are removed by a member with a path to the disk. If there is none, or the
target does not do it, all that is on the disk waits, for nobody can say what the dead nodes still
write. Somebody who has looked can: then these lives are registrants no more, and it is told aloud.
"""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Declined
from coordinator.storage.disks import fencing, queries
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.rows import VIEW
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.names import Incarnation


@dataclass(frozen=True, slots=True)
class Exempt(RequestPlan):
    """Take those off the registrants that no view has any more, unfenced. Who lives is fenced."""

    request: RequestId
    disk: str
    oath: bool

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = queries.by_name(core_state, self.disk)
        if row is None:
            return queries.unknown_disk(core_state, self.disk)
        dead = _dead(core_state, row)
        if not dead:
            return _nothing_to_force(core_state, row)
        if not self.oath:
            message = (
                f"The keys of {', '.join(dead)} have not been removed from {row.name}. Swear that"
                " their nodes are off, and stay so until they join again (oath); otherwise what"
                " they still write destroys what others write."
            )
            return Declined(409, "oath-missing", message)
        kept = tuple(r for r in row.registrants if r.incarnation not in dead)
        freed = replace(row, registrants=kept)
        log_entry = entries.fencing_overridden(row.name, row.volume, dead)
        return WriteSet(
            read_set=(VIEW,), puts=((disk_key(row.id), freed.data()),), log_entries=(log_entry,)
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"disk": self.disk, "forced": True}


def _dead(state: CoreState, row: DiskRow) -> tuple[Incarnation, ...]:
    """Those who are to be fenced and are in no held view."""
    inside = fencing.members(state)
    lives = [incarnation.incarnation for incarnation in fencing.departed(state, row)]
    return tuple(sorted(incarnation for incarnation in lives if incarnation not in inside))


def _nothing_to_force(state: CoreState, row: DiskRow) -> Declined:
    if lives := [incarnation.incarnation for incarnation in fencing.departed(state, row)]:
        message = (
            f"{', '.join(lives)}, whose keys are to be removed from {row.name}, is in the"
            " membership and lives: stop its node first, nobody can swear that it is off."
        )
        return Declined(409, "node-lives", message)
    message = f"Nobody who left can still write to {row.name}: there is nothing to force."
    return Declined(409, "nothing-to-force", message)
