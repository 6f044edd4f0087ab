"""Timeouts in tasks that have been cancelled before. `asyncio.timeout` fails these on 3.11.2."""

import asyncio

import pytest

from protocol.io import timeouts


async def outcome_of_waiting(limit):
    try:
        async with limit:
            await asyncio.Future()
    except (TimeoutError, asyncio.CancelledError) as error:
        return type(error)


async def in_clean_up(work):
    """Return the result of `work()`, which a task runs after it has been cancelled."""

    async def cancel_and_work():
        asyncio.current_task().cancel()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.Future()
        return await work()

    return await asyncio.create_task(cancel_and_work())


async def test_timeout_expires_during_clean_up():
    assert await in_clean_up(lambda: outcome_of_waiting(timeouts.timeout(0))) is TimeoutError


async def test_deadline_expires_during_clean_up():
    assert await in_clean_up(lambda: outcome_of_waiting(timeouts.timeout_at(0))) is TimeoutError


async def test_timeout_expires_after_a_failed_task_group():
    async def fail():
        raise OSError

    async def wait_after_failure():
        with pytest.raises(ExceptionGroup):
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())
        return await outcome_of_waiting(timeouts.timeout(0))

    assert await asyncio.create_task(wait_after_failure()) is TimeoutError


@pytest.mark.parametrize("delay_s", [0, 60], ids=["expired", "not-expired"])
async def test_second_cancellation_is_not_taken_for_a_timeout(delay_s):
    def cancel_again_and_wait():
        asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
        return outcome_of_waiting(timeouts.timeout(delay_s))

    assert await in_clean_up(cancel_again_and_wait) is asyncio.CancelledError
