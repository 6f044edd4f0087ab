"""What pytest shows about a lab when a test fails: scripts, calls, disruptions, a time line."""

import asyncio
import textwrap
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from hvlab._disruptions import read_account
from hvlab.errors import LabError
from hvlab.io.calls import read_calls
from hvlab.lab import Lab

OUTPUT_LINES, LOG_LINES, LINE_LENGTH_MAX = 60, 15, 500
EVENTS_TIMEOUT_S = 10.0
FAULTS_TIMEOUT_S = 60.0
TIME_LINE_ROWS = 30
"""Of each kind, so that many events do not push the faults out."""

Entry = tuple[float, str, str]
"""The time, the kind and the text."""


def sections(lab: Lab) -> Iterator[tuple[str, str]]:
    """Yield the title and text of each section that has something to show."""
    for script, transcript in lab._transcripts:
        name = script if script.isprintable() else textwrap.shorten(script, 60)
        if lines := transcript.decode(errors="replace").splitlines():
            yield f"output of {name[-80:]}", _tail(lines, OUTPUT_LINES)
    if lab._faults.all:
        yield f"armed faults of {lab.name}", "\n".join(map(str, lab._faults.all))
    if lab._has_folder and (calls := read_calls(lab.logs.parent)):
        lines = [f"{_clock(call.at)} {call}" for call in calls]
        yield f"last calls of {lab.name}", _tail(lines, LOG_LINES)
    if lab._checker is not None and (lines := _disruption_lines(lab)):
        yield f"disruptions in {lab.name}", _tail(lines, len(lines))
    with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the tests
        entries = thread.submit(asyncio.run, _time_line(lab)).result()
    lines = [
        f"{_precise_clock(at)} {kind:<9} {text}"
        for at, kind, text in sorted(entries, key=lambda entry: entry[0])
    ]
    yield f"time line of {lab.name}", _tail(lines, len(lines))


def _disruption_lines(lab: Lab) -> list[str]:
    try:
        account = read_account(lab._checker, lab._client_results)
    except LabError as error:
        return [f"The disruptions cannot be read: {error}."]
    ranked = sorted(account.disruptions, key=lambda each: (each.kind != "restart", -each.length_s))
    shown = sorted(ranked[:TIME_LINE_ROWS], key=lambda each: each.at_s)
    lines = [f"{_precise_clock(each.at_s)} {each}" for each in shown]
    if len(ranked) > len(shown):
        lines.append(f"... and {len(ranked) - len(shown)} more")
    return lines + [f"{vm} may have had more: {why}" for vm, why in account.unobserved.items()]


async def _time_line(lab: Lab) -> list[Entry]:
    entries: list[Entry] = []
    try:
        history = (await asyncio.wait_for(lab.run("fault", "list"), FAULTS_TIMEOUT_S))["history"]
        for row in history[-TIME_LINE_ROWS:]:
            entries.append((row["at"], "fault", f"{row['id']} {row['change']}: {row['fault']}"))
    except (LabError, TimeoutError) as error:
        entries.append(_unreadable("faults", error))
    try:
        async with asyncio.timeout(EVENTS_TIMEOUT_S):
            for row in await lab._api.get("/log", limit=TIME_LINE_ROWS):
                entries.append((row["at"], row["level"], f"{row['id']} {row['text']}"))
            for row in await lab._api.get("/attempts", limit=TIME_LINE_ROWS):
                entries += _migration_entries(row)
    except (LabError, TimeoutError) as error:
        entries.append(_unreadable("events and migrations", error))
    return entries


def _migration_entries(row: Mapping[str, Any]) -> Iterator[Entry]:
    route = f"{row['vm']} from {row['source']} to {row['target'] or 'any node'}"
    yield row["asked_at"], "migration", f"{row['attempt']} requested: {route}"
    if row["ended_at"] is not None:
        network = f" over {row['network']}" if row["network"] else ""
        yield row["ended_at"], "migration", f"{row['attempt']} {row['outcome']}: {route}{network}"


def _unreadable(subject: str, error: Exception) -> Entry:
    return time.time(), "", f"The {subject} cannot be read: {str(error) or 'there is no answer'}."


def _clock(at: float) -> str:
    return time.strftime("%T", time.localtime(at))


def _precise_clock(at: float) -> str:
    return f"{_clock(at)}.{int(at % 1 * 1000):03}"


def _tail(lines: Sequence[str], count: int) -> str:
    omitted = [f"... {len(lines) - count} more before"] if len(lines) > count else []
    return "\n".join([*omitted, *(line[:LINE_LENGTH_MAX] for line in lines[-count:])])
