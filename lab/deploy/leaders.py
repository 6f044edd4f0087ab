"""Find a lab's leading coordinator. All are queried in parallel, since any of them may be down."""

import asyncio
import contextlib

from cli.errors import CliError
from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.process.home import CoordinatorRecord, LabRecord
from lab.process.procfs import is_running
from protocol.io import timeouts

REQUEST_TIMEOUT_S = 1.0
LEADER_TIMEOUT_S = 10.0
FOLLOWER_FALLBACK_S = 2.0
POLL_INTERVAL_S = 0.1


async def leader(record: LabRecord) -> CoordinatorRecord | None:
    """Return the coordinator that reports itself as leader, or None.

    A sole coordinator is returned without a query.
    """
    if len(record.coordinators) == 1:
        return record.coordinators[0]
    alive = [
        candidate
        for candidate in record.coordinators
        if is_running(candidate.process) and candidate.ready
    ]
    requests = [asyncio.ensure_future(_if_leader(candidate)) for candidate in alive]
    try:
        for answer in asyncio.as_completed(requests):  # a paused one does not delay the others
            if (coordinator := await answer) is not None:
                return coordinator
    finally:
        for task in requests:
            task.cancel()
        await asyncio.gather(*requests, return_exceptions=True)
    return None


async def _if_leader(coordinator: CoordinatorRecord) -> CoordinatorRecord | None:
    try:
        async with timeouts.timeout(REQUEST_TIMEOUT_S):
            status = await Client(coordinator.ready["api"]).get("/status")
    except (CliError, TimeoutError):
        return None
    return coordinator if status["leader"] == coordinator.name else None


async def wait_for_leader(
    record: LabRecord, within_s: float = LEADER_TIMEOUT_S
) -> CoordinatorRecord:
    """Wait for a leader and return it. Raise LabError on timeout."""
    async for _ in Poll(within_s, POLL_INTERVAL_S):
        if (current := await leader(record)) is not None:
            return current
    names = ", ".join(coordinator.name for coordinator in record.coordinators)
    raise LabError(f"no leader among {names} after {within_s:g} s: see hvlab logs")


async def leading_api(record: LabRecord) -> str:
    """Return the lab's API URL: the leader's, if there are several coordinators."""
    if len(record.coordinators) <= 1:
        return record.api
    return str((await wait_for_leader(record)).ready["api"])


async def any_api(record: LabRecord) -> str:
    """Return the leader's API URL, or else a follower's, which still serves reads."""
    with contextlib.suppress(LabError):
        return str((await wait_for_leader(record, FOLLOWER_FALLBACK_S)).ready["api"])
    alive = [
        coordinator
        for coordinator in record.coordinators
        if is_running(coordinator.process) and coordinator.ready
    ]
    return str(alive[0].ready["api"]) if alive else record.api
