"""The invariant checker and the clients of `hvlab.Lab`, which run beside a test.

`python -m lab.commands.observers LAB` speaks the protocol of `hvlab batch --json`. The line `check`
or `clients VM COUNT` is answered once the work has begun. The next line stops it, and is answered
with the result.
"""

import asyncio
import json
import math
import shlex
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import replace
from typing import Any

from cli.errors import CliError
from cli.io.client import Client
from cli.io.runner import run
from lab.checker.disruptions import Disruption, account_as_data
from lab.checker.invariants import check_record
from lab.checker.record import Line, Record, Status
from lab.commands.clients import run_clients
from lab.commands.labs import reach_lab
from lab.commands.replies import print_failure, print_reply
from lab.errors import LabError
from lab.home import LabRecord
from lab.recording.live import LiveRecorder

Data = dict[str, Any]


def safety_verdict(lines: Sequence[Line]) -> Data:
    """Check the safety invariants. The time bounds of the others depend on the machine's load."""
    record = Record(replace(line, number=number) for number, line in enumerate(lines, start=1))
    result = check_record(record)
    violations = [
        f"{finding.invariant.id} ({finding.invariant.title}): {finding.counterexamples[0].text}"
        for finding in result.findings
        if finding.invariant.id.startswith("I") and finding.counterexamples
    ]
    statuses = record.lines_of(Status)
    ran_vms = record.copies or any("Online" in (line.vms or {}).values() for line in statuses)
    doubt = result.inconclusive_reason if ran_vms else ""
    if doubt and not record.copies:
        doubt += ". An idle guest has no process to watch: give a VM another workload"
    return {"violations": violations, "doubt": doubt}


async def _observe(lab: LabRecord, words: Sequence[str], lines: list[Line]) -> Data:
    """Carry out one request. `lines` keeps the record of the latest check."""
    if words[0] == "disruptions":
        return _account(lines, words[1])
    url = ",".join(coordinator.api for coordinator in lab.coordinators)
    begun = asyncio.Event()
    if words[0] == "clients":
        stop = threading.Event()
        clients = run_clients(
            lab, url, words[1], int(words[2]), math.inf, note=lambda _: begun.set(), stop=stop
        )
        result: Data = await _until_next_line(clients, begun, stop.set)
        return result
    lines.clear()

    async def account(outages: str) -> Data:
        end = await recorder.catch_up()
        return _account([*lines, end], outages)

    def keep(line: Line) -> None:
        lines.append(line)
        begun.set()

    recorder = LiveRecorder(lab, Client(url), keep)
    await _until_next_line(recorder.record(), begun, recorder.stop.set, account)
    return safety_verdict(lines)


async def _until_next_line(
    work: Coroutine[Any, Any, Any],
    begun: asyncio.Event,
    stop: Callable[[], None],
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
        stop()
    return await task


def _account(lines: Sequence[Line], outages: str) -> Data:
    """Return the VMs' disruptions. `outages` is a JSON list of their clients' outages."""
    record = Record(lines)
    known = (Disruption(kind="client-outage", **row) for row in json.loads(outages))
    recent = [outage for outage in known if outage.until_s > record.lab.at]
    return account_as_data(record, recent) | {"vms": list(record.copies)}


def main(name: str) -> None:
    lines: list[Line] = []
    while line := sys.stdin.readline():
        try:
            print_reply(0, run(_observe(reach_lab(name or None), shlex.split(line), lines)))
        except (CliError, LabError) as error:
            print_failure(error)


if __name__ == "__main__":
    main(sys.argv[1])
