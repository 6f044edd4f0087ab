"""A finding that one lab is repeating is not repeated by another."""

import asyncio

from windows.rehearsal.findings import Code
from windows.rehearsal.repeats import Repeats
from windows.rehearsal.run import Place

OUTAGE = (Code.OUTAGE, Place("patch.ps1", 2))
HANG = (Code.HANG, Place("patch.ps1", 3))


def test_case_is_postponed_only_while_all_its_findings_are_being_repeated():
    repeats = Repeats()

    with repeats.running({OUTAGE}):
        assert repeats.covers({OUTAGE})
        assert not repeats.covers({OUTAGE, HANG})
        assert not repeats.covers(set())

    assert not repeats.covers({OUTAGE})


async def test_case_waits_only_for_the_repeat_of_its_own_finding():
    repeats = Repeats()

    with repeats.running({OUTAGE}):
        waiting = asyncio.create_task(repeats.wait_for({OUTAGE}))
        await asyncio.create_task(repeats.wait_for({HANG}))
        assert not waiting.done()

    await waiting
