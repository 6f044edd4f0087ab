"""What the source of a migration says to its coordinator while pages travel."""

from agent.actions import Tell
from agent.migration.context import Here
from agent.migration.source_states import Trip
from protocol.messages import Migrate, Part, Progress, RoundRecord
from protocol.names import Step


def progress(
    order: Migrate,
    here: Here,
    at: Step,
    trip: Trip,
    record: RoundRecord | None = None,
    reason: str = "",
    moved_pages: int = 0,
    parts: tuple[Part, ...] = (),
) -> Tell:
    return Tell(
        Progress(
            here.cluster,
            here.term,
            here.incarnation,
            order.attempt,
            at,
            trip.network,
            here.pages_total,
            sum(done.pages for done in trip.rounds) + moved_pages,
            record,
            reason,
            parts,
        )
    )
