"""The invariant checker and the clients of `hvlab.Lab`, which run beside a test.

`python -m lab.commands.observers LAB` speaks the protocol of `hvlab batch --json`. The line `check`
or `clients VM COUNT` is answered once the work has begun. The next line stops it, and is answered
with the result. `check memory` has the cluster compare the memory of migrations, and with the
further word `restore` only until then. `stop settle` first waits for a recovery that is due. The
requests about Linux guests are answered when they are done: see `_serve_guests`.
"""

import asyncio
import contextlib
import json
import math
import shlex
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import asdict, replace
from typing import Any

from cli.errors import CliError
from cli.io.client import Client
from cli.io.runner import run
from lab.commands.clients import run_clients
from lab.commands.labs import reach_lab
from lab.commands.program_output import read_consoles, read_output
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.faults.guest_requests import is_up_to_date
from lab.faults.guest_resets import Clocks, after_restore, before_restore, prepare_guests
from lab.net.clients.serial_console import recent_lines
from lab.net.fabric.switch_config import switch_folder
from lab.net.vmswitch.control import probe_port
from lab.process.clock import STEADY_OFFSET_S, steady_time, to_timestamp
from lab.process.home import LabRecord
from lab.process.replies import print_failure, print_reply
from lab.verify.checker.disruptions import Disruption, account_as_data
from lab.verify.checker.down import DOWN_AT_THE_END
from lab.verify.checker.invariants import Finding, check_record, is_pending
from lab.verify.checker.migrations import awaits_cleanup
from lab.verify.checker.record import Access, Guest, Line, Record, Status
from lab.verify.checker.report import unchecked_parts
from lab.verify.recording.live import LiveRecorder
from protocol.io import timeouts

Data = dict[str, Any]

MEMORY_CHECK = "MigrationMemoryCheck"
REQUEST_TIMEOUT_S = 3.0
CLEANUP_WAIT_S = 2.0
"""How long to wait for the nodes to clean up after a migration. Only then can it be checked."""

SETTLE_WAIT_S = 120.0
"""The longest wait for the cluster to match the model, even if a bound is longer."""

SETTLE_INTERVAL_S = 0.2


def _numbered(lines: Iterable[Line]) -> Record:
    return Record(replace(line, number=number) for number, line in enumerate(lines, start=1))


def safety_verdict(lines: Sequence[Line]) -> Data:
    """Check the safety invariants, and that no VM has stayed down.

    The other time bounds depend on the machine's load, so those in `overdue` fail no test.
    What was not checked is in `expected` if the user asked for its cause, and else in `unchecked`.
    """
    record = _numbered(lines)
    result = check_record(record)
    violated = [finding for finding in result.findings if finding.counterexamples]
    statuses = record.lines_of(Status)
    was_online = any("Online" in line.vms.values() for line in statuses)
    has_run = any(line.does == "runs" for line in record.lines_of(Guest))
    reason = result.inconclusive_reason if has_run or (was_online and not record.copies) else ""
    if reason and not record.copies:
        reason += ". An idle guest has no process to watch: give a VM another workload"
    unexpected = list(unchecked_parts(result, with_expected=False))
    expected = [text for text in unchecked_parts(result) if text not in unexpected]
    return {
        "violations": [_describe(each) for each in violated if each.invariant.fails_tests],
        "overdue": [_describe(each) for each in violated if not each.invariant.fails_tests],
        "inconclusive_reason": reason,
        "unchecked": unexpected,
        "expected": expected,
        "outages": [text for text in expected if DOWN_AT_THE_END in text],
    }


def _describe(finding: Finding) -> str:
    first, *others = finding.counterexamples
    more = f", and {len(others)} more" if others else ""
    return f"{finding.invariant.id} ({finding.invariant.title}): {first.text}{more}"


async def _observe(lab: LabRecord, words: Sequence[str], lines: list[Line]) -> Data:
    """Carry out one request. `lines` keeps the record of the latest check."""
    if words[0] == "disruptions":
        return _account(lines, words[1])
    if words[0] not in ("check", "clients"):
        return await _serve_guests(lab, words)
    url = ",".join(coordinator.api for coordinator in lab.coordinators)
    begun = asyncio.Event()
    if words[0] == "clients":
        stop = threading.Event()
        clients = run_clients(
            lab, url, words[1], int(words[2]), math.inf, note=lambda _: begun.set(), stop=stop
        )
        result: Data = await _until_next_line(clients, begun, lambda _words: stop.set())
        for outage in result["outages"]:  # the checker is another process, with its own steady time
            outage["boottime_s"] = outage["at_s"] - STEADY_OFFSET_S
        return result
    lines.clear()

    async def account(outages: str) -> Data:
        end = await recorder.catch_up()
        return _account([*lines, end], outages)

    def keep(line: Line) -> None:
        lines.append(line)
        begun.set()

    async def settle() -> None:
        async for _ in Poll(SETTLE_WAIT_S, SETTLE_INTERVAL_S):
            end = await recorder.catch_up()
            await recorder.follow_deleted_files()
            end = replace(end, at=steady_time())
            states = _numbered(line for line in (*lines, end) if not isinstance(line, Access))
            if recorder.stop.is_set() or not await asyncio.to_thread(is_pending, states):
                break

    async def follow_cleanup() -> None:
        """A test may end right after a migration."""
        async for _ in Poll(CLEANUP_WAIT_S, 0.05):
            if recorder.stop.is_set():
                break
            await recorder.catch_up()
            if not awaits_cleanup(Record(lines)):
                break

    async def finish(last_words: Sequence[str]) -> None:
        settles = "settle" in last_words and not recorder.stop.is_set()
        if settles:
            await settle()  # which also brings the record up to date
        if not settles or awaits_cleanup(Record(lines)):
            await follow_cleanup()
        recorder.stop.set()

    api = Client(url)
    recorder = LiveRecorder(lab, api, keep, reads_memory="memory" in words)
    has_enabled = "memory" in words and await _enable_memory_check(api)
    await _until_next_line(recorder.record(), begun, finish, account)
    if has_enabled and "restore" in words:
        with contextlib.suppress(CliError, TimeoutError):  # the test may have left no leader
            async with timeouts.timeout(REQUEST_TIMEOUT_S):
                await api.patch("/cluster/properties", {MEMORY_CHECK: 0})
    verdict = safety_verdict(lines)
    if not recorder.has_leader:
        verdict["unchecked"].append("I5: the last migrations, if any, because the API was down")
    elif recorder.has_missed_the_last_reading:
        verdict["unchecked"].append("I44: the settings at the end, because they could not be read")
    return verdict


async def _serve_guests(lab: LabRecord, words: Sequence[str]) -> Data:
    """`vms` is a JSON list of the API's rows, and `clocks` is the reply to `prepare`."""
    folder = switch_folder(lab.state_dir)
    match words:
        case ["output", vm_folder, seed, last_lines]:
            return read_output(folder, vm_folder, seed=int(seed), last_lines=int(last_lines))
        case ["consoles", *addresses]:
            return {address: await recent_lines(folder, address) for address in addresses}
        case ["console-logs", vms]:
            return {"logs": read_consoles(folder, json.loads(vms))}
        case ["probe", address, port]:
            return {"listens": probe_port(folder, address, int(port))}
        case ["up-to-date", vm]:
            return {"is_up_to_date": await is_up_to_date(lab, vm, REQUEST_TIMEOUT_S)}
        case ["prepare", vms]:
            return asdict(await prepare_guests(lab, json.loads(vms)))
        case ["before-restore", vms]:
            before_restore(lab, json.loads(vms))
        case ["after-restore", vms, clocks, time]:
            saved = Clocks(**json.loads(clocks))
            await after_restore(lab, json.loads(vms), saved, has_real_time=time == "real-time")
        case _:
            raise LabError(f"unknown request {words[0]!r}: run the lab with this version of hvlab")
    return {}


async def _enable_memory_check(api: Client) -> bool:
    """Return whether that changed the property. If it fails, migrations count as unchecked."""
    with contextlib.suppress(CliError):
        values = {row["name"]: row["value"] for row in await api.get("/cluster/properties")}
        if values.get(MEMORY_CHECK) == 0:
            await api.patch("/cluster/properties", {MEMORY_CHECK: 1})
            return True
    return False


async def _until_next_line(
    work: Coroutine[Any, Any, Any],
    begun: asyncio.Event,
    stop: Callable[[Sequence[str]], Awaitable[None] | None],
    account: Callable[[str], Awaitable[Data]] | None = None,
) -> Any:
    """Run `work` until the next line, other than `disruptions OUTAGES`, which `account` answers."""
    task = asyncio.create_task(work)
    task.add_done_callback(lambda _task: begun.set())
    await begun.wait()
    if not task.done():
        print_reply(0, {})
        while words := shlex.split(await asyncio.to_thread(sys.stdin.readline)):
            if account is None or words[0] != "disruptions":
                break
            if task.done():
                print_failure(LabError("the checker has stopped recording: is the lab running?"))
            else:
                print_reply(0, await account(words[1]))
        if not task.done() and (stopping := stop(words)) is not None:
            await stopping
    return await task


def _account(lines: Sequence[Line], outages: str) -> Data:
    """Return the VMs' disruptions. `outages` is a JSON list of their clients' outages."""
    record = Record(lines)
    known = []
    for row in json.loads(outages):
        if "boottime_s" in row:
            row["at_s"] = row.pop("boottime_s") + STEADY_OFFSET_S
        known.append(Disruption(kind="client-outage", **row))
    recent = [outage for outage in known if outage.until_s > record.lab.at]
    account = account_as_data(record, recent)
    for row in account["disruptions"]:
        row["at_s"] = to_timestamp(row["at_s"])
    return account | {"vms": list(dict.fromkeys(line.vm for line in record.lines_of(Guest)))}


def main(name: str) -> None:
    lines: list[Line] = []
    while line := sys.stdin.readline():
        try:
            print_reply(0, run(_observe(reach_lab(name or None), shlex.split(line), lines)))
        except LabError as error:
            print_failure(error)


if __name__ == "__main__":
    main(sys.argv[1])
