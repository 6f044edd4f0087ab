"""Faults of one call: it fails, once or for good, its reply is lost, or the script dies."""

import re
import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import ClassVar, Self

from protocol.client.calls import Call
from windows.rehearsal.faults.case import Case, Excuses, file_name
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.findings import Cure
from windows.rehearsal.run import Run

FOREVER = sys.maxsize
REMOTE_READS = re.compile(
    r"(Get|Test|Measure|Compare)-(VM|VHD|Cluster|Cim|Wmi|Service|Counter|WinEvent|EventLog"
    r"|Volume|Disk|Partition|PhysicalDisk|VirtualDisk|StorageJob|Net(Adapter|IPAddress))\w*"
)
"""The reads that a service answers on Windows, so that they can fail with an RPC error."""


def _is_same_line(call: Call, other: Call) -> bool:
    is_alike = call.line == other.line and call.cmdlet == other.cmdlet
    return is_alike and file_name(call) == file_name(other)


def _count_equal(run: Run, call: Call) -> int:
    return sum(_is_same_line(call, each) and call.arguments == each.arguments for each in run.calls)


class AtChange(Case):
    """Fits every call that changes something."""

    unfit = "the script changes nothing through a cmdlet"

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        if call.changes:
            yield cls(call=call)


class CallFails(AtChange):
    fault = "call-fails"
    summary = "{call} fails"
    advice = "Stop at this error, with -ErrorAction Stop, and undo earlier steps in `finally`."

    async def arm(self, injector: Injector) -> None:
        await injector.arm("call-fails", "", self.trigger)

    def excuses(self, clean: Run, run: Run) -> Excuses:
        return replace(super().excuses(clean, run), cleanup=self.call is clean.changes[-1])

    def follow_ups(self, clean: Run, run: Run) -> Iterator[Case]:
        failed = next((call for call in run.calls if call.fault), None)
        if failed is None or self.call is None:
            return
        # An argument may have the time in it, so each run is compared with its own call.
        if _count_equal(run, failed) > _count_equal(clean, self.call):
            yield KeepsFailing(call=self.call, nth=self.nth, file=self.file)


class KeepsFailing(AtChange):
    fault = "keeps-failing"
    summary = "{call} fails, and so does every retry"
    advice = "Limit the retries, and stop with an error if the last one fails too."
    unfit = "the script retried no call that failed"
    is_follow_up = True

    async def arm(self, injector: Injector) -> None:
        assert self.trigger is not None
        await injector.arm("call-fails", "", replace(self.trigger, times=FOREVER))

    def excuses(self, clean: Run, run: Run) -> Excuses:
        assert self.call is not None
        is_last_line = _is_same_line(self.call, clean.changes[-1])
        return replace(super().excuses(clean, run), cleanup=is_last_line)


class ReadFails(Case):
    """The failure lasts, so that one case shows both a wrong decision and an endless wait."""

    fault = "read-fails"
    summary = "{call} fails, and so does each later call from that line"
    advice = "A read that fails returns nothing: give it -ErrorAction Stop before you act on it."
    unfit = "the script reads nothing from the cluster, or changes nothing"

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        if not REMOTE_READS.fullmatch(call.cmdlet):
            return
        changes = clean.changes
        if not changes:
            return
        # How often a loop polls differs from run to run, so only its first call can be found again.
        earlier = [each for each in clean.calls if _is_same_line(call, each) and each.at < call.at]
        if not _polls([*earlier, call], changes):
            yield cls(call=call)

    async def arm(self, injector: Injector) -> None:
        assert self.trigger is not None
        await injector.arm("call-fails", "", replace(self.trigger, times=FOREVER))


def _polls(reads: list[Call], changes: list[Call]) -> bool:
    """Return whether a read was repeated although the script had changed nothing meanwhile."""
    seen = {
        (sum(change.at < read.at for change in changes), read.node, repr(read.arguments))
        for read in reads
    }
    return len(seen) < len(reads)


class ReplyLost(AtChange):
    fault = "reply-lost"
    summary = "{call} takes effect, but its reply is lost"
    advice = "A call that fails may still have taken effect: read the state before you go on."

    async def arm(self, injector: Injector) -> None:
        await injector.arm("reply-lost", "", self.trigger)

    def took_effect(self, call: Call) -> bool:
        return call.result != "failed" or call.fault == "reply-lost"


class Interrupted(AtChange):
    fault = "interrupted"
    summary = "the script is killed after {call}, and run again"
    advice = "Make the script idempotent: it must cope with what a run that was killed has left."
    script_runs = 2
    # No check and no `finally` block runs in a script that is killed. Its next run must make good.
    cures: ClassVar = {
        Cure.CHECK_RESULT: Cure.REMEMBER_STATE,
        Cure.START_AGAIN: Cure.REMEMBER_STATE,
        Cure.UNDO: Cure.REMEMBER_STATE,
        Cure.RESUME_NODE: Cure.FINISH_EARLIER_RUN,
    }

    async def arm(self, injector: Injector) -> None:
        assert self.trigger is not None
        await injector.kill_script_at(replace(self.trigger, after=True))
