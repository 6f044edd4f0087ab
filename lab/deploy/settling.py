"""Waits until all clusters of a lab have settled. `cli/settled.py` defines what that means."""

import asyncio
from collections.abc import Callable, Collection, Sequence

from cli.cluster_status import get_summary
from cli.errors import NoApi, RequestRefused
from cli.io.client import Client
from cli.settled import (
    BLOCKED_WAIT_S,
    Missing,
    Part,
    blocked_warning,
    read_missing,
    unanswered,
    wait_until_settled,
)
from lab.home import LabRecord
from lab.polling import backoff_s

Note = Callable[[str], None]


class BackoffClock:
    """The event loop's time, with pauses that grow."""

    def __init__(self) -> None:
        self._began_at = self.now()

    def now(self) -> float:
        return asyncio.get_running_loop().time()

    async def sleep(self) -> None:
        await asyncio.sleep(backoff_s(self.now() - self._began_at))


def api_of(record: LabRecord) -> Client:
    """Return a client that finds the leader, and does not itself wait for one."""
    urls = ",".join(coordinator.api for coordinator in record.coordinators)
    return Client(urls or record.api, timeout_s=0)


async def read_lab_missing(api: Client, nodes: Collection[str] = ()) -> list[Missing]:
    """Return what the lab's clusters lack. Those of `nodes` that are in none must be connected."""
    try:
        clusters = await api.get("/clusters")
        members = {node["name"] for cluster in clusters for node in cluster["nodes"]}
        missing = await _missing_free_nodes(api, set(nodes) - members)
    except (NoApi, RequestRefused) as error:
        return [unanswered(error)]
    if len(clusters) <= 1 and not members:
        return missing + await read_missing(api)
    for cluster in clusters:
        missing += await read_missing(api.for_cluster(cluster["name"]))
    return missing


async def _missing_free_nodes(api: Client, nodes: set[str]) -> list[Missing]:
    if nodes:
        nodes = nodes - {row["node"] for row in await api.get("/installations")}
    if not nodes:
        return []
    is_rejected = bool((await get_summary(api)).get("rejected"))
    return [
        Missing(Part.MEMBER, f"{node} to connect to the coordinator", is_blocked=is_rejected)
        for node in sorted(nodes)
    ]


async def until_settled(
    api: Client,
    done: str,
    note: Note = lambda _message: None,
    *,
    nodes: Collection[str] = (),
    is_expected: Callable[[], bool] = lambda: True,
    blocked_wait_s: float = BLOCKED_WAIT_S,
) -> None:
    """Wait until a lab without faults has settled, or `is_expected` says that it need not.

    Raises Inconclusive, whose message begins with `done`. What is blocked goes to `note`.
    """

    async def read() -> Sequence[Missing]:
        return await read_lab_missing(api, nodes) if is_expected() else ()

    clock = BackoffClock()
    if blocked := await wait_until_settled(read, clock, done, blocked_wait_s=blocked_wait_s):
        note(blocked_warning(blocked))
