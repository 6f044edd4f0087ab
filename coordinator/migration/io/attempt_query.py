"""Queries of migration attempts: recent ones from the cache, and older ones from the store."""

from dataclasses import dataclass
from itertools import islice, takewhile

from coordinator.history.io.attempts import attempts_down_from, read_attempt
from coordinator.io.api.core_client import CoreClient
from coordinator.io.api.pacing import batches
from coordinator.status.attempts import stored_attempt_data
from coordinator.store.interface import Store
from coordinator.store.rows import AttemptRow
from protocol.api.attempts import Attempt
from protocol.names import AttemptId, VmName

STEP_RECORDS = 16
"""Records that are built between two pauses, in about a millisecond."""


@dataclass(frozen=True, slots=True)
class AttemptFilter:
    """Criteria for attempts. None matches everything; `before` is an exclusive number."""

    vm: str | None = None
    outcome: str | None = None
    before: int | None = None

    def matches(self, number: int, vm: str, outcome: str | None) -> bool:
        return (
            self.vm in (None, vm)
            and self.outcome in (None, outcome)
            and (self.before is None or number < self.before)
        )

    def matches_row(self, row: AttemptRow) -> bool:
        return self.matches(row.id, row.vm, row.final_outcome and row.final_outcome.value)


class AttemptQuery:
    """Returns records as the API shows them. Raises StoreError if old ones cannot be read."""

    def __init__(self, core: CoreClient, store: Store) -> None:
        self._core, self._store = core, store

    async def get(self, number: int) -> Attempt | None:
        data = self._core.snapshot.attempt(number)
        if data is None and (row := await self.old_row(number)) is not None:
            data = stored_attempt_data(row)
        return data

    async def old_row(self, number: int) -> AttemptRow | None:
        """Return the stored attempt if it is old enough to have left the cache."""
        if number > self._core.snapshot.state.cache.attempts_floor:
            return None
        return await read_attempt(self._store, AttemptId(number))

    async def newest(self, limit: int, wanted: AttemptFilter) -> list[Attempt]:
        """Return up to `limit` matching attempts, newest first."""
        snapshot = self._core.snapshot
        cache, floor = snapshot.state.cache, snapshot.state.cache.attempts_floor
        live = {data["attempt"]: data for data in snapshot.open_attempts}
        matches = [
            attempt
            for n, attempt in live.items()
            if wanted.matches(n, attempt["vm"], attempt["outcome"])
        ]

        def is_listed(row: AttemptRow) -> bool:
            return row.id not in live and wanted.matches_row(row)

        vm, attempts = wanted.vm, cache.attempts
        cached = attempts.newest_first() if vm is None else attempts.of_vm(VmName(vm))
        recent = takewhile(lambda row: row.id > floor, cached)
        rows = list(islice(filter(is_listed, recent), limit))
        missing = limit - len(rows) - sum(attempt["attempt"] > floor for attempt in matches)
        if missing > 0:
            end = floor if wanted.before is None else min(floor, wanted.before - 1)
            async for row in attempts_down_from(self._store, end, vm, self._core.pacer.pause):
                if is_listed(row):
                    rows.append(row)
                    if not (missing := missing - 1):
                        break
        for some in batches(rows, STEP_RECORDS):
            matches += map(stored_attempt_data, some)
            await self._core.pacer.pause()
        matches.sort(key=lambda attempt: attempt["attempt"], reverse=True)
        return matches[:limit]
