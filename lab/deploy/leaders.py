"""Find a lab's leading coordinator. All are queried in parallel, since any of them may be down."""

import asyncio
import contextlib

from cli.errors import ShellError
from cli.io.client import Client
from lab.errors import LabError
from lab.home import CoordinatorRecord, LabRecord
from lab.polling import Poll
from lab.process.procfs import runs

ASK_S = 1.0
LED_WITHIN_S = 10.0
FOLLOWED_AFTER_S = 2.0
LOOK_EVERY_S = 0.1


async def leader(record: LabRecord) -> CoordinatorRecord | None:
    """Return the coordinator that reports itself as leader, or None.

    A sole coordinator is returned without a query.
    """
    if len(record.coordinators) == 1:
        return record.coordinators[0]
    living = [one for one in record.coordinators if runs(one.process) and one.ready]
    asking = [asyncio.ensure_future(_says_it_leads(one)) for one in living]
    try:
        for answer in asyncio.as_completed(asking):  # a paused one does not delay the others
            if (found := await answer) is not None:
                return found
    finally:
        for task in asking:
            task.cancel()
        await asyncio.gather(*asking, return_exceptions=True)
    return None


async def _says_it_leads(coordinator: CoordinatorRecord) -> CoordinatorRecord | None:
    try:
        async with asyncio.timeout(ASK_S):
            status = await Client(coordinator.ready["api"]).get("/status")
    except (ShellError, TimeoutError):
        return None
    return coordinator if status["leader"] == coordinator.name else None


async def led_by(record: LabRecord, within_s: float = LED_WITHIN_S) -> CoordinatorRecord:
    """Wait for a leader and return it. Raise LabError on timeout."""
    async for _ in Poll(within_s, LOOK_EVERY_S):
        if (found := await leader(record)) is not None:
            return found
    names = ", ".join(one.name for one in record.coordinators)
    raise LabError(f"no leader among {names} after {within_s:g} s: see hvlab logs")


async def leading_api(record: LabRecord) -> str:
    """Return the lab's API URL: the leader's, if there are several coordinators."""
    if len(record.coordinators) <= 1:
        return record.api
    return str((await led_by(record)).ready["api"])


async def any_api(record: LabRecord) -> str:
    """Return the leader's API URL, or else a follower's, which still serves reads."""
    with contextlib.suppress(LabError):
        return str((await led_by(record, FOLLOWED_AFTER_S)).ready["api"])
    living = [one for one in record.coordinators if runs(one.process) and one.ready]
    return str(living[0].ready["api"]) if living else record.api
