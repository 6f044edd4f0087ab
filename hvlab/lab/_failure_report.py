"""What pytest shows of a failed test's lab: scripts, calls, disruptions, consoles, a time line."""

import asyncio
import json
import textwrap
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from urllib.parse import quote

from hvlab._shared import read_calls, timeouts
from hvlab.errors import LabError
from hvlab.io.guest_resets import linux_rows
from hvlab.lab._disruptions import read_account
from hvlab.lab._lifetime import Lifetime

OUTPUT_LINES, LOG_LINES, LINE_LENGTH_MAX = 60, 15, 500
EVENTS_TIMEOUT_S = 10.0
FAULTS_TIMEOUT_S = 60.0
TIME_LINE_ROWS = 30
"""Of each kind, so that many events do not push the faults out."""


class Entry(NamedTuple):
    """A row of the time line. Its timestamp `at` minus `clock_step_s` is in steady time."""

    at: float
    clock_step_s: float
    kind: str
    text: str


def sections(lab: Lifetime) -> Iterator[tuple[str, str]]:
    """Yield the title and text of each section that has something to show."""
    for script, transcript in lab.transcripts:
        name = script if script.isprintable() else textwrap.shorten(script, 60)
        if lines := transcript.decode(errors="replace").splitlines():
            yield f"output of {name[-80:]}", _tail(lines, OUTPUT_LINES)
    if lab.faults.all:
        yield f"armed faults of {lab.connection.name}", "\n".join(map(str, lab.faults.all))
    calls = read_calls(lab.connection.logs.parent) if lab.connection.has_folder else []
    if calls := [call for call in calls if call.at >= lab.beginning.at]:
        lines = [f"{_clock(call.at)} {call}" for call in calls]
        yield f"last calls of {lab.connection.name}", _tail(lines, LOG_LINES)
    if lab.check.process is not None and (lines := _disruption_lines(lab)):
        yield f"disruptions in {lab.connection.name}", _tail(lines, len(lines))
    with ThreadPoolExecutor(1) as thread:  # this thread's event loop belongs to the tests
        entries = thread.submit(asyncio.run, _time_line(lab)).result()
        consoles = thread.submit(asyncio.run, _consoles(lab)).result()
    entries = [entry for entry in entries if entry.at >= lab.beginning.at]
    for vm, lines in consoles.items():
        yield f"console of {vm}", _tail(lines, OUTPUT_LINES)
    lines = [
        f"{_precise_clock(entry.at)} {entry.kind:<9} {entry.text}"
        for entry in sorted(entries, key=lambda entry: entry.at - entry.clock_step_s)
    ]
    yield f"time line of {lab.connection.name}", _tail(lines, len(lines))


def _disruption_lines(lab: Lifetime) -> list[str]:
    try:
        account = read_account(lab.check.process, lab.client_results)
    except LabError as error:
        return [f"The disruptions cannot be read: {error}."]
    ranked = sorted(account.disruptions, key=lambda each: (each.kind != "restart", -each.length_s))
    shown = sorted(ranked[:TIME_LINE_ROWS], key=account.disruptions.index)
    lines = [f"{_precise_clock(each.at_s)} {each}" for each in shown]
    if len(ranked) > len(shown):
        lines.append(f"... and {len(ranked) - len(shown)} more")
    return lines + [f"{vm} may have had more: {why}" for vm, why in account.unobserved.items()]


async def _consoles(lab: Lifetime) -> dict[str, list[str]]:
    """Return what each Linux guest has printed since its last boot or reset."""
    try:
        rows = await asyncio.wait_for(lab.connection.api.get("/vms"), EVENTS_TIMEOUT_S)
    except (LabError, TimeoutError):
        return {}  # the time line says that the API is down
    guests = [row for row in rows if row.get("ports") and row["guest"] == "linux"]
    addresses = {row["name"]: row["address"] for row in guests}
    if not addresses:
        return {}
    try:
        observer = lab.connection.find_site().observer()
        try:
            lines = observer.ask("consoles", *addresses.values())
        finally:
            observer.kill()
    except LabError as error:
        return {vm: [f"The console cannot be read: {error}."] for vm in addresses}
    return {vm: lines[address] for vm, address in addresses.items()}


def whole_consoles(lab: Lifetime) -> dict[str, str]:
    """Return the whole log of each Linux guest's console, by a name for its file."""
    if lab.connection.has_folder and not (lab.connection.logs.parent / "consoles").exists():
        return {}
    rows = linux_rows(lab.connection.read_vms() or ())
    observer = lab.connection.find_site().observer()
    try:
        logs = observer.ask("console-logs", json.dumps(rows))["logs"]
    except LabError as error:
        return {"consoles.txt": f"The consoles cannot be read: {error}."}
    finally:
        observer.kill()
    return {f"console-{quote(vm, safe=' ')[:200]}.txt": text for vm, text in logs.items()}


async def _time_line(lab: Lifetime) -> list[Entry]:
    entries: list[Entry] = []
    history = []
    try:
        history = (await asyncio.wait_for(lab.connection.run("fault", "list"), FAULTS_TIMEOUT_S))[
            "history"
        ]
    except (LabError, TimeoutError) as error:
        entries.append(_unreadable("faults", error))
    steady_offset_s = 0.0  # without events, any offset puts the faults in order
    try:
        async with timeouts.timeout(EVENTS_TIMEOUT_S):
            steady_offset_s = (await lab.connection.api.get("/status")).get("steady_offset_s")
            for row in await lab.connection.api.get("/log", limit=TIME_LINE_ROWS):
                text = f"{row['id']} {row['text']}"
                entries.append(Entry(row["at"], row.get("clock_step_s", 0.0), row["level"], text))
            for row in await lab.connection.api.get("/attempts", limit=TIME_LINE_ROWS):
                entries += _migration_entries(row)
    except (LabError, TimeoutError) as error:
        entries.append(_unreadable("events and migrations", error))
    return entries + [_fault_entry(row, steady_offset_s) for row in history[-TIME_LINE_ROWS:]]


def _fault_entry(row: Mapping[str, Any], steady_offset_s: float | None) -> Entry:
    step_s = 0.0
    if steady_offset_s is not None:
        step_s = row["at"] - (row["boottime_s"] + steady_offset_s)
    return Entry(row["at"], step_s, "fault", f"{row['id']} {row['change']}: {row['fault']}")


def _migration_entries(row: Mapping[str, Any]) -> Iterator[Entry]:
    route = f"{row['vm']} from {row['source']} to {row['target'] or 'any node'}"
    text = f"{row['attempt']} requested: {route}"
    yield Entry(row["asked_at"], row.get("asked_clock_step_s", 0.0), "migration", text)
    if row["ended_at"] is not None:
        network = f" over {row['network']}" if row["network"] else ""
        text = f"{row['attempt']} {row['outcome']}: {route}{network}"
        yield Entry(row["ended_at"], row.get("ended_clock_step_s", 0.0), "migration", text)


def _unreadable(subject: str, error: Exception) -> Entry:
    text = f"The {subject} cannot be read: {str(error) or 'there is no answer'}."
    return Entry(time.time(), 0.0, "", text)


def _clock(at: float) -> str:
    return time.strftime("%T", time.localtime(at))


def _precise_clock(at: float) -> str:
    return f"{_clock(at)}.{int(at % 1 * 1000):03}"


def _tail(lines: Sequence[str], count: int) -> str:
    omitted = [f"... {len(lines) - count} more before"] if len(lines) > count else []
    return "\n".join([*omitted, *(line[:LINE_LENGTH_MAX] for line in lines[-count:])])
