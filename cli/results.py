"""Reports the result of an operation, and names the VMs whose memory was given up during it."""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from cli.errors import EXIT_OK, CliError, RequestRefused, error_json
from cli.session import Data, Renderables, Session
from cli.waiting import get_after_request
from protocol.event_ids import EventId

PAGE_EVENTS = 1000
MEMORY_LOST = "memory-lost"


class OperationFailed(CliError):
    """An operation was accepted, and ended without the requested state."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


def show_result(
    session: Session,
    data: Mapping[str, object],
    render: Callable[[], Renderables],
    error: CliError | None = None,
) -> int:
    """Print a result and return the exit code. With `error`, the JSON has that too."""
    session.show(data if error is None else {**data, **error_json(error)}, render)
    return EXIT_OK if error is None else error.exit_code


async def read_given_up(
    get: Callable[..., Awaitable[Any]], after: int | None, filters: Mapping[str, str]
) -> list[Data]:
    """Return a row for each VM that gave up memory since event `after`. A loss hides a discard."""
    rows_by_vm: dict[str, Data] = {}
    while after is not None:
        events = await get("/log", after=after, limit=PAGE_EVENTS, **filters)
        for event in events:
            vm = event.get("vm")
            outcome = event.get("memory")
            if outcome and (vm not in rows_by_vm or outcome == "lost"):
                rows_by_vm[vm] = {"vm": vm, "memory": outcome, "reason": event["text"]}
        after = events[-1]["index"] if len(events) == PAGE_EVENTS else None
    return [rows_by_vm[vm] for vm in sorted(rows_by_vm)]


async def read_save_failure(get: Callable[..., Awaitable[Any]], vm: str, after: int = 0) -> str:
    """Return the cluster's sentence on a save that has failed since event `after`, or ""."""
    events = await get("/log", group=vm, id=int(EventId.SAVE_FAILED), limit=1)
    return str(events[-1]["text"]) if events and events[-1]["index"] > after else ""


def loss_error(rows: list[Data]) -> OperationFailed | None:
    """Return the error of an operation that has lost memory, rather than discarded it."""
    if not any(row["memory"] == "lost" for row in rows):
        return None
    return OperationFailed(MEMORY_LOST, " ".join(describe_given_up(rows)))


@dataclass
class MemoryWatch:
    """Finds the events after index `after` in which the cluster gave up a guest's memory."""

    session: Session
    after: int | None
    """None if the command does not wait, so that there is nothing to find."""

    filters: dict[str, str]
    vms: Collection[str] | None = None
    """If set, other VMs are ignored."""

    async def given_up(self) -> list[Data]:
        get = partial(get_after_request, self.session)
        rows = await read_given_up(get, self.after, self.filters)
        return [row for row in rows if self.vms is None or row["vm"] in self.vms]

    async def show(
        self,
        data: Mapping[str, object],
        render: Callable[[], Renderables],
        error: CliError | None = None,
    ) -> int:
        """Like `show_result`, but a loss of memory is a failure too."""
        rows = await self.given_up()
        if not rows:
            return show_result(self.session, data, render, error)
        lines = describe_given_up(rows)
        if error is not None:
            _append(error, lines)
        else:
            error = loss_error(rows)
        data = {**data, "memory_given_up": rows}
        return show_result(self.session, data, lambda: [*render(), *lines], error)


@asynccontextmanager
async def watch_memory(
    session: Session, no_wait: bool = False, **filters: str
) -> AsyncIterator[MemoryWatch]:
    """Watch a `group`, a `node` or the whole cluster. An error raised inside names the VMs too."""
    after = None
    if not no_wait:
        newest = await session.api.get("/log", limit=1)
        after = newest[-1]["index"] if newest else 0
    watch = MemoryWatch(session, after, filters)
    try:
        yield watch
    except CliError as error:
        if error.exit_code == CliError.exit_code and not isinstance(error, RequestRefused):
            with suppress(CliError):
                _append(error, describe_given_up(await watch.given_up()))
        raise


def describe_given_up(rows: list[Data]) -> list[str]:
    lines = [row["reason"] for row in rows if row["memory"] == "lost"]
    for outcome in ("lost", "discarded"):
        if names := [row["vm"] for row in rows if row["memory"] == outcome]:
            lines.append(f"The memory of {', '.join(names)} was {outcome}.")
    return lines


def _append(error: CliError, lines: list[str]) -> None:
    if lines:
        error.args = (" ".join((f"{error.message.rstrip('.')}.", *lines)),)
