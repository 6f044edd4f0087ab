"""The leader's background work on history: it stores the summary and applies the retention.

Its transactions bypass the core's writer, so that no decision queues behind them. They are fenced
by the term, and touch only the summary, events and closed attempts.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial

import structlog

from coordinator.core import CoordinatorCore
from coordinator.events import Event, OldAttemptsChanged
from coordinator.history.io.attempts import SummaryReader, parse_attempt, read_rows
from coordinator.history.io.pages import number_of, pages_after
from coordinator.history.retention import Retention, event_retention, migration_retention
from coordinator.history.summary import SUMMARY, Summary
from coordinator.store.interface import Applied, Compare, Delete, Put, Row, Store, Txn
from coordinator.store.recent_attempts import is_failure
from coordinator.store.rows import ATTEMPTS, CLUSTER, EVENTS, AttemptRow
from protocol.errors import StoreError, StoreIndefinite
from protocol.names import AttemptId, VmName
from protocol.timestamps import steady_at

SUMMARY_LAG_MAX = 200
"""Number of new attempts after which the summary is stored again."""

RETENTION_INTERVAL_S = 10.0
RETRY_S = 10.0

PAUSE_S = 0.002
BUSY_PAUSE_S = 0.05
"""Pause after each page of rows: normally, and while a migration is running."""


class _Interrupted(Exception):
    """The pass cannot go on, because its leader or the rows that it relied on have changed."""


class Housekeeper:
    """Call `run` whenever `start_if_due` returns true, and `stop` before closing the store."""

    def __init__(
        self,
        core: CoordinatorCore,
        store: Store,
        dispatch: Callable[[Event], None],
        clock: Callable[[], float],
    ) -> None:
        self._core, self._store, self._dispatch, self._clock = core, store, dispatch, clock
        self._log = structlog.get_logger(part="history")
        self._reader = SummaryReader(store)
        self._failures: dict[VmName, AttemptId] = {}
        """Each VM's latest attempt among those just scanned, if it failed."""

        self._through = 0
        self._applied = (Retention(), Retention())
        self._retention_at = self._retry_at = 0.0
        self._is_running = self._is_stopped = False

    def start_if_due(self) -> bool:
        if self._is_running or self._is_stopped or not self._core.leads:
            return False
        if self._clock() < self._retry_at:
            return False
        is_behind = self._core.state.cache.counter.attempts >= self._through + SUMMARY_LAG_MAX
        limits = self._limits()
        is_time = limits != self._applied or self._clock() >= self._retention_at
        self._is_running = is_behind or (is_time and not all(limit.keeps_all for limit in limits))
        return self._is_running

    def stop(self) -> None:
        self._is_stopped = True

    async def run(self) -> None:
        """Make one pass. A failure is logged, and a later pass continues."""
        cache = self._core.state.cache
        migrations, events = self._applied = self._limits()
        settings = Compare(CLUSTER, cache.revision(CLUSTER))
        try:
            await self._delete(self._expired_events(events), "events", (settings,))
            summary, stored = await self._store_summary()
            expired = self._expired_attempts(migrations, summary)
            await self._delete(expired, "migrations", (settings, stored))
        except _Interrupted:
            self._retry_at = self._clock() + 1.0
        except (StoreError, StoreIndefinite) as exc:
            self._log.warning("housekeeping-failed", reason=str(exc))
            self._retry_at = self._clock() + RETRY_S
        else:
            self._retention_at = self._clock() + RETENTION_INTERVAL_S
        finally:
            self._is_running = False

    def _limits(self) -> tuple[Retention, Retention]:
        cache = self._core.state.cache
        return migration_retention(cache), event_retention(cache)

    async def _store_summary(self) -> tuple[Summary, Compare]:
        """Update the summary row. Return it, with the condition that it is still the stored one."""
        summary = await self._reader.read(self._on_scanned)
        await self._recall_failures()
        summary.failures = self._core.state.cache.attempts.latest_failures()
        stored, data = await self._store.get(SUMMARY), summary.data()
        if stored.revision != self._reader.revision:
            raise _Interrupted
        revision = stored.revision
        if stored.value != data:
            revision = await self._transact((Compare(SUMMARY, revision),), (Put(SUMMARY, data),))
            self._log.info("summary-stored", through=summary.through)
        self._through = summary.through
        return summary, Compare(SUMMARY, revision)

    async def _on_scanned(self, attempts: Sequence[AttemptRow]) -> None:
        vms = self._core.state.cache.vms
        for attempt in attempts:
            self._failures.pop(attempt.vm, None)
            if attempt.closed and is_failure(attempt) and attempt.vm in vms:
                self._failures[attempt.vm] = attempt.id
        await self._pause()

    async def _recall_failures(self) -> None:
        """Give the core the old failures that it could not load without a summary."""
        known = self._core.state.cache.attempts
        missing = [number for vm, number in self._failures.items() if known.latest(vm) is None]
        if rows := await read_rows(self._store, missing):
            self._dispatch(OldAttemptsChanged(tuple(rows)))
        self._failures.clear()

    async def _expired_events(self, retention: Retention) -> AsyncIterator[list[str]]:
        state = self._core.state

        def is_expired(row: Row) -> bool:
            newer = state.cache.counter.events - number_of(row.key)
            return retention.is_expired(newer, state.steady - steady_at(row.value or {}))

        if not retention.keeps_all:
            async for rows in self._leading_rows(EVENTS, is_expired):
                yield [row.key for row in rows]

    async def _expired_attempts(
        self, retention: Retention, summary: Summary
    ) -> AsyncIterator[list[str]]:
        if retention.keeps_all:
            return
        async for rows in self._leading_rows(ATTEMPTS, partial(self._has_expired, retention)):
            unclosed = self._core.state.cache.unclosed
            keys = [
                row.key
                for row in rows
                if summary.has_counted(number := AttemptId(number_of(row.key)))
                and number not in unclosed
            ]
            # First, so that the cache never has a row that the store may have deleted.
            self._dispatch(OldAttemptsChanged(tuple(Row(key, None, 0) for key in keys)))
            yield keys

    def _has_expired(self, retention: Retention, row: Row) -> bool:
        state, attempt = self._core.state, parse_attempt(row)
        age_s = state.steady - (attempt.asked_at if attempt.ended_at is None else attempt.ended_at)
        return retention.is_expired(state.cache.counter.attempts - attempt.id, age_s)

    async def _leading_rows(
        self, prefix: str, holds: Callable[[Row], bool]
    ) -> AsyncIterator[Sequence[Row]]:
        """Yield pages of the oldest rows, up to the first for which `holds` is false."""
        async for page in pages_after(self._store, prefix):
            end = next((index for index, row in enumerate(page) if not holds(row)), len(page))
            if end:
                yield page[:end]
            if end < len(page):
                return

    async def _delete(
        self, batches: AsyncIterator[list[str]], kind: str, compares: tuple[Compare, ...]
    ) -> None:
        count = 0
        try:
            async for keys in batches:
                if keys:
                    await self._transact(compares, deletes=tuple(map(Delete, keys)))
                    count += len(keys)
                await self._pause()
        finally:
            if count:
                self._log.info("history-deleted", kind=kind, count=count)

    async def _transact(
        self,
        compares: tuple[Compare, ...],
        puts: tuple[Put, ...] = (),
        deletes: tuple[Delete, ...] = (),
    ) -> int:
        """Commit and return the revision. A late commit is harmless, so nothing is retried."""
        while self._core.is_in_switchover:
            await self._pause()
        self._check_leads()
        result = await self._store.transact(Txn(self._core.term, compares, puts, deletes))
        if not isinstance(result, Applied):
            raise _Interrupted
        return result.revision

    async def _pause(self) -> None:
        await asyncio.sleep(BUSY_PAUSE_S if self._core.state.cache.unclosed else PAUSE_S)
        self._check_leads()

    def _check_leads(self) -> None:
        if self._is_stopped or not self._core.leads:
            raise _Interrupted
