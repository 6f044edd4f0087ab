import asyncio
import itertools

import pytest

from lab.common.errors import LabError
from lab.common.polling import Poll, until


async def test_poll_yields_at_once_and_once_more_at_the_deadline():
    loop = asyncio.get_running_loop()
    start = loop.time()

    times = [loop.time() - start async for _ in Poll(100.0, 50.0)]

    assert times == pytest.approx([0.0, 50.0, 100.0], abs=5)


async def test_until_returns_the_first_result_even_if_it_is_falsy():
    results = iter([None, None, 0, 1])

    async def probe():
        return next(results)

    assert await until("no result", probe) == 0


async def test_until_names_the_failure_and_the_timeout():
    async def probe():
        return None

    with pytest.raises(LabError, match="node1 did not join within 2 s"):
        await until("node1 did not join", probe, 2.0)


async def test_poll_without_an_interval_backs_off_but_is_never_late_by_much():
    clock = asyncio.get_running_loop().time
    began_at = clock()

    moments = [clock() - began_at async for _ in Poll(10.0)]

    assert len(moments) < 100
    for earlier, later in itertools.pairwise(moments):
        assert later - earlier <= max(0.021, 0.051 * earlier)
