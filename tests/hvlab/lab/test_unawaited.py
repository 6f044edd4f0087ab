"""A call of a lab or of a handle that is never awaited is reported with its place."""

import asyncio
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


def test_watched_method_still_looks_like_an_async_method():
    method = Lab().vm

    assert inspect.iscoroutinefunction(method)
    assert list(inspect.signature(method).parameters) == ["name"]
