"""`hvlab events`: print and follow the event log."""

import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Annotated, Any

import typer

from cli.command import api_command
from cli.errors import EXIT_OK, UsageError
from cli.render import tables
from cli.session import Command, Data, Session, examples
from cli.times import format_clock, parse_time
from protocol.naming import same_name

PAGE_EVENTS = 500
GAP_WARNING = (
    "Warning: the event log is shorter than before, as after a restore. Following it from its end; "
    "run hvlab events to see its earlier entries."
)
LEVELS = ("info", "warning", "error", "critical")


@dataclass(frozen=True, slots=True)
class Filter:
    """Selects events. `level` is the minimum severity."""

    since: float | None = None
    until: float | None = None
    level: str | None = None
    node: str | None = None
    ids: tuple[int, ...] = ()
    group: str | None = None

    def query(self) -> dict[str, Any]:
        """Return the filter as API query parameters."""
        ids = ",".join(str(event_id) for event_id in self.ids)
        return {
            "since": self.since,
            "until": self.until,
            "level": self.level,
            "node": self.node,
            "id": ids or None,
            "group": self.group,
        }

    def matches(self, row: Data) -> bool:
        """Apply the filter locally, for events from the stream."""
        return (
            (self.since is None or row["at"] >= self.since)
            and (self.until is None or row["at"] <= self.until)
            and (self.level is None or _severity(row["level"]) >= _severity(self.level))
            and (self.node is None or same_name(self.node, row.get("node") or ""))
            and (not self.ids or row["id"] in self.ids)
            and (self.group is None or same_name(self.group, row.get("group") or ""))
        )


def _severity(level: str) -> int:
    return LEVELS.index(level) if level in LEVELS else 0


ALL = Filter()


async def read_log(session: Session, after: int, only: Filter = ALL) -> AsyncIterator[Data]:
    """Yield the logged events after index `after`, one page at a time."""
    query = only.query()
    while rows := await session.api.get("/log", after=after, limit=PAGE_EVENTS, **query):
        for row in rows:
            yield row
        after = rows[-1]["index"]


def print_event(session: Session, row: Data) -> None:
    session.show(row, lambda: [tables.event({**row, "clock": format_clock(row["at"])})])


async def print_log(session: Session, after: int, follow: bool, only: Filter = ALL) -> int:
    last = after
    async for row in read_log(session, after, only):
        last = row["index"]
        print_event(session, row)
    if follow:
        async for event in session.api.events(last):
            if event.event == "gap":
                session.stderr.print(GAP_WARNING, soft_wrap=True)
            row = json.loads(event.data) if event.event == "event" else {}
            if row and only.matches(row):
                print_event(session, row)
    return EXIT_OK


@api_command
def events(
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing new events as they occur.")
    ] = False,
    after: Annotated[int, typer.Option(min=0, help="Only events after this index.")] = 0,
    since: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Only events since this time: an age such as 10m or 2h, or an ISO time.",
        ),
    ] = None,
    until: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="Only events up to this time, written as for --since."),
    ] = None,
    level: Annotated[
        str | None,
        typer.Option(
            metavar="LEVEL",
            help="Minimum severity: info, warning, error or critical. Default: all events.",
        ),
    ] = None,
    node: Annotated[
        str | None, typer.Option(metavar="NODE", help="Only events of this node.")
    ] = None,
    ids: Annotated[
        list[int] | None, typer.Option("--id", help="Only events with this ID. Can be repeated.")
    ] = None,
    group: Annotated[
        str | None, typer.Option(metavar="GROUP", help="Only events of this group.")
    ] = None,
) -> Command:
    """Print the cluster's event log. With --json, print one object per line."""
    if level is not None and level not in LEVELS:
        raise UsageError(f"invalid level {level!r}: expected one of {', '.join(LEVELS)}")

    async def command(session: Session) -> int:
        now = session.wall_time()
        only = Filter(
            None if since is None else parse_time(since, now),
            None if until is None else parse_time(until, now),
            level,
            node,
            tuple(ids or ()),
            group,
        )
        return await print_log(session, after, follow, only)

    return command


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab events --follow",
            "hvlab events --after 40 --json",
            "hvlab events --since 10m --level warning --node node1",
            "hvlab events --id 1135 --id 1177",
        )
    )(events)
