"""Reports the result of an operation, and names the VMs whose memory was given up during it."""

from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from cli.errors import EXIT_OK, CliError, RequestRefused, error_json
from cli.session import Data, Renderables, Session
from cli.waiting import get_after_request

PAGE_EVENTS = 1000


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
        """Return one row for each VM. A loss takes precedence over a discard."""
        rows_by_vm: dict[str, Data] = {}
        after = self.after
        while after is not None:
            query = {"after": after, "limit": PAGE_EVENTS, **self.filters}
            events = await get_after_request(self.session, "/log", **query)
            for event in events:
                vm, outcome = event.get("vm"), event.get("memory")
                is_new = vm not in rows_by_vm or outcome == "lost"
                if outcome and is_new and (self.vms is None or vm in self.vms):
                    rows_by_vm[vm] = {"vm": vm, "memory": outcome, "reason": event["text"]}
            after = events[-1]["index"] if len(events) == PAGE_EVENTS else None
        return [rows_by_vm[vm] for vm in sorted(rows_by_vm)]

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
        lines = _describe(rows)
        if error is not None:
            _append(error, lines)
        elif any(row["memory"] == "lost" for row in rows):
            error = OperationFailed("memory-lost", " ".join(lines))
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
                _append(error, _describe(await watch.given_up()))
        raise


def _describe(rows: list[Data]) -> list[str]:
    lines = [row["reason"] for row in rows if row["memory"] == "lost"]
    for outcome in ("lost", "discarded"):
        if names := [row["vm"] for row in rows if row["memory"] == outcome]:
            lines.append(f"The memory of {', '.join(names)} was {outcome}.")
    return lines


def _append(error: CliError, lines: list[str]) -> None:
    if lines:
        error.args = (" ".join((f"{str(error).rstrip('.')}.", *lines)),)
