"""A call of a lab or of a handle that is never awaited is reported with its place."""

import asyncio
import contextlib
import inspect

import pytest

from hvlab import Fault, Inconclusive, Lab
from hvlab.lab import lifetime_of
from hvlab.lab._unawaited import UnawaitedCalls


@pytest.mark.parametrize("method", ["vm", "migrate", "clients"])
def test_forgotten_call_is_reported_once(method):
    lab = Lab()
    getattr(lab, method)("sql01")

    with pytest.raises(Inconclusive, match=rf"test_unawaited.py:\d+: {method}\(\)"):
        lifetime_of(lab).judge_test()
    assert lifetime_of(lab).judge_test()


async def test_only_the_call_that_never_started_is_reported():
    calls = UnawaitedCalls()
    fault = calls.watch(Fault("restart", "node1", 0, asyncio.sleep))
    await fault.heal()
    cancelled = asyncio.create_task(fault.heal())
    cancelled.cancel()
    await asyncio.gather(cancelled, fault.heal(), return_exceptions=True)
    calls.conclude()

    fault.heal()

    with pytest.raises(Inconclusive, match="heal"):
        calls.conclude()


async def in_a_call(lab):
    await lab.powershell("code", "an argument, which code cannot have")


async def in_a_block(lab):
    async with lab.clients("sql01", no_such_option=1):
        pass


async def after_a_call(lab):
    with contextlib.suppress(ValueError):
        await in_a_call(lab)
    raise AssertionError


@pytest.mark.parametrize(
    "start", [lambda lab: lab.powershell("code", "argument"), in_a_call, in_a_block, after_a_call]
)
@pytest.mark.parametrize("is_read", [False, True])
async def test_failure_in_a_task_is_reported_once_unless_it_was_read(start, is_read):
    lab = Lab()
    task = asyncio.create_task(start(lab))
    await asyncio.wait([task])

    if is_read:
        assert task.exception()
    else:
        with pytest.raises(Inconclusive, match=r"test_unawaited.py:\d+: \w+\(\) ran in a task"):
            lifetime_of(lab).judge_test()

    assert lifetime_of(lab).judge_test()


def test_watched_method_still_looks_like_an_async_method():
    method = Lab().vm

    assert inspect.iscoroutinefunction(method)
    assert list(inspect.signature(method).parameters) == ["name"]
