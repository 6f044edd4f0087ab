"""The virtual-time event loop. These tests run on it; tests/conftest.py provides it."""

import asyncio
import socket
import time

import pytest

from tests.support.virtual_time import JumpingSelector, VirtualTimeLoop


async def test_an_hour_of_sleep_advances_the_clock_by_an_hour() -> None:
    loop = asyncio.get_running_loop()
    began = loop.time()

    await asyncio.sleep(3600)

    assert loop.time() - began == 3600


async def test_real_time_does_not_advance_the_clock() -> None:
    loop = asyncio.get_running_loop()
    began = loop.time()

    await asyncio.to_thread(time.sleep, 0.001)

    assert loop.time() == began


async def test_timers_fire_in_the_order_of_their_deadlines() -> None:
    fired: list[int] = []

    async def wait(delay_s: int) -> None:
        await asyncio.sleep(delay_s)
        fired.append(delay_s)

    await asyncio.gather(*(wait(delay_s) for delay_s in (900, 30, 5, 3600, 60)))

    assert fired == [5, 30, 60, 900, 3600]


async def test_timeout_fires_at_its_virtual_deadline() -> None:
    loop = asyncio.get_running_loop()
    began = loop.time()

    with pytest.raises(TimeoutError):
        async with asyncio.timeout(1800):
            await asyncio.Event().wait()

    assert loop.time() - began == 1800


async def test_ready_io_is_handled_before_time_advances() -> None:
    loop = asyncio.get_running_loop()
    left, right = socket.socketpair()
    with left, right:
        left.setblocking(False)
        right.setblocking(False)
        began = loop.time()

        reading = asyncio.create_task(loop.sock_recv(right, 16))
        await loop.sock_sendall(left, b"page")

        assert await asyncio.wait_for(reading, 3600) == b"page"
        assert loop.time() == began


def test_ready_descriptor_does_not_advance_the_clock() -> None:
    left, right = socket.socketpair()
    with left, right, JumpingSelector() as selector:
        selector.register(right, 1)
        left.send(b"x")

        assert len(selector.select(60)) == 1
        assert selector.skipped_s == 0


def test_negative_timeout_does_not_turn_the_clock_back() -> None:
    with JumpingSelector() as selector:
        assert selector.select(-5) == []
        assert selector.skipped_s == 0


def test_each_loop_has_an_independent_clock() -> None:
    first, second = VirtualTimeLoop(), VirtualTimeLoop()
    try:
        first.run_until_complete(asyncio.sleep(600))
        assert first.time() - second.time() > 599
    finally:
        first.close()
        second.close()
