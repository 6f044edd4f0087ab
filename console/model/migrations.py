"""The strip of live migrations below the centre pane, and the rates that the dialog suggests."""

import math
from collections.abc import Callable, Iterator, Sequence

from cli.render import progress
from console.model.cells import BAD, BUSY, GOOD, WARN, sentence
from console.model.entries import Entry
from console.model.panes import Note
from console.model.state import ClusterState
from console.model.targets import Target
from protocol.api.attempts import Attempt
from protocol.api.vms import Vm
from protocol.migration_notes import is_fetching
from protocol.migration_options import RATE_BYTES_PER_S_MIN
from protocol.units import MB, format_duration, format_ms, plural

RUNNING_MAX = 4
WATCHABLE_S = 30
RESULT_S = 10.0
DISMISS = Entry("Dismiss", "dismiss-migration", changes=False)

Menu = Callable[[ClusterState, Target], Sequence[Entry]]


def watchable_rate(vm: Vm) -> tuple[str, int]:
    """Return a rate limit at which copying the VM takes about WATCHABLE_S, and the seconds.

    Pages that the guest writes meanwhile are sent again, so its dirty rate is added. A small VM
    is copied sooner, because there is a lowest limit. If the dirty rate is not known, the seconds
    are those of one pass over the memory.
    """
    memory_bytes = min(vm.get("memory_in_use") or vm["memory_bytes"], vm["memory_bytes"])
    dirty = vm["dirty_bytes_per_s"] or 0.0
    wanted = max(memory_bytes / WATCHABLE_S + dirty, RATE_BYTES_PER_S_MIN)
    tenths = math.ceil(10 * wanted / MB)
    return f"{tenths / 10:g}MB/s", max(1, round(memory_bytes / (tenths * MB / 10 - dirty)))


def result_note(record: Attempt, entries: Sequence[Entry]) -> Note:
    vm, source, target = record["vm"], record["source"], record["target"]
    if cause := record.get("memory_lost"):
        return Note(BAD, sentence(cause), entries, f"{vm} lost its memory on the way to {target}")
    pause = record["blackout_s"]
    paused = "" if pause is None else f" The guest was paused for {format_ms(pause)}."
    if record["outcome"] == "completed":
        took = "" if record["total_s"] is None else f" in {format_duration(record['total_s'])}"
        return Note(GOOD, f"From {source}{took}.{paused}", entries, f"{vm} migrated to {target}")
    if record["outcome"] == "cancelled":
        return Note(
            WARN,
            sentence(record["reason"]) + paused,
            entries,
            f"The live migration of {vm} was cancelled",
        )
    return Note(
        BAD, sentence(record["reason"]) + paused, entries, f"The live migration of {vm} failed"
    )


class Strip:
    """Shows the running migrations, and the result of the latest one since the page opened."""

    def __init__(self) -> None:
        self._seen: set[int] = set()
        self._last_streamed: int | None = None
        self._expires_at: dict[int, float] = {}

    def follow(self, attempt: int) -> None:
        """Show this migration's result, even if it ends before the next redraw."""
        self._seen.add(attempt)

    def dismiss(self, state: ClusterState) -> None:
        self._seen = {number for number in self._seen if not state.outcome(number)}

    def expire(self, state: ClusterState, now: float) -> bool:
        """Drop a result after RESULT_S, and return whether one was. A failure stays."""
        self._expires_at = {
            number: self._expires_at.get(number, now + RESULT_S)
            for number in self._seen
            if state.outcome(number) in ("completed", "cancelled")
        }
        expired = {number for number, at in self._expires_at.items() if at <= now}
        self._seen -= expired
        return bool(expired)

    def notes(self, state: ClusterState, menu: Menu) -> Iterator[tuple[object, Note, float | None]]:
        """Yield a key, a note and the progress of each line."""
        if self._last_streamed not in (None, state.last_streamed):
            self.follow(state.last_streamed)  # it may have begun and ended between two redraws
        self._last_streamed = state.last_streamed
        running = [row for row in state.migrating.values() if not state.outcome(row["attempt"])]
        running.sort(key=lambda row: (row["state"] == "Queued", row["attempt"]))
        self._seen.update(row["attempt"] for row in running[:RUNNING_MAX])
        for row in running[:RUNNING_MAX]:
            record = state.attempts.get(row["attempt"])
            doing = "queued" if row["state"] == "Queued" else "starting"
            if record is not None and row["state"] != "Queued":
                doing = progress.status_line(record)
            done = (record and progress.fraction(record)) or 0.0
            title = f"Migrating {row['vm']} from {row['source']} to {row['target'] or 'any node'}"
            entries = menu(state, Target("migration", str(row["attempt"])))
            note = Note(BUSY, f"{done:.0%}: {doing}", entries, title)
            if record and is_fetching(record) and row["vm"] in state.paused_critical:
                waits = f"The guest stands still, and waits for its pages from {row['source']}."
                note = Note(WARN, waits, entries, title)
            yield row["attempt"], note, round(done, 3)
        if hidden := len(running[RUNNING_MAX:]):
            yield "more", Note(BUSY, f"And {plural(hidden, 'more migration')}."), None
        ended = sorted(number for number in self._seen if state.outcome(number))
        self._seen -= set(ended[:-1])
        if ended:
            entries = [*menu(state, Target("migration", str(ended[-1]))), DISMISS]
            yield ended[-1], result_note(state.attempts[ended[-1]], entries), None
