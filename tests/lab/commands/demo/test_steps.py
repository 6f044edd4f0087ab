import asyncio

import rich.console

from lab.commands.demo.checks import Check
from lab.commands.demo.driver import STALL_TIMEOUT_S, Watchdog
from lab.commands.demo.report import Report
from lab.commands.demo.runner import run_steps
from tests.support.virtual_time import VirtualTimeLoop


async def slow(watchdog):
    for _ in range(5):
        advanced = asyncio.Event()
        asyncio.get_running_loop().call_later(STALL_TIMEOUT_S / 2, advanced.set)  # in virtual time
        await advanced.wait()
        watchdog.note_progress()
    return Check(True, "done"), {}


async def stuck(watchdog):
    await asyncio.Event().wait()


def test_slow_steps_pass_and_a_stuck_step_ends_the_demo():
    watchdog, results = Watchdog(), []
    steps = [(step.__name__, "", step) for step in (slow, slow, stuck, slow)]
    report = Report(rich.console.Console(), silent=True)

    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        runner.run(run_steps(watchdog, steps, watchdog, report, results))

    assert [result.check.ok for result in results] == [True, True, False]
    assert f"{STALL_TIMEOUT_S:g} s" in str(results[-1].check)
