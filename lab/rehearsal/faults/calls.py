"""Faults of one call: it fails, its reply is lost, or the script dies after it."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Self

from hvlab.calls import Call
from lab.rehearsal.faults.case import Case, Excuses
from lab.rehearsal.faults.injector import Injector
from lab.rehearsal.run import Run


class AtChange(Case):
    """Fits every call that changes something."""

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

    async def arm(self, injector: Injector) -> None:
        assert self.trigger is not None
        await injector.kill_script_at(replace(self.trigger, after=True))
