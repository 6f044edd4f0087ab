"""Waits until all clusters of a lab have settled. `cli/settled.py` defines what that means."""

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator, Callable, Collection, Sequence

from cli.cluster_status import get_summary
from cli.errors import CliError, RequestRefused, Unreachable
from cli.io.client import Client
from cli.settled import (
    BLOCKED_WAIT_S,
    SEE_STATUS,
    Missing,
    Part,
    blocked_warning,
    describe,
    read_missing,
    unanswered,
    wait_until_settled,
)
from lab.common.polling import backoff_s
from lab.process.home import LabRecord

Note = Callable[[str], None]

REPORT_INTERVAL_S = 3.0


class BackoffClock:
    """The event loop's time, with pauses that grow."""

    def __init__(self) -> None:
        self._began_at = self.now()

    def now(self) -> float:
        return asyncio.get_running_loop().time()

    def waited_s(self) -> float:
        return self.now() - self._began_at

    async def sleep(self) -> None:
        await asyncio.sleep(backoff_s(self.waited_s()))


def api_of(record: LabRecord, timeout_s: float = 0.0) -> Client:
    """Return a client that finds the leader. By default it does not itself wait for one."""
    urls = ",".join(coordinator.api for coordinator in record.coordinators)
    return Client(urls or record.api, timeout_s=timeout_s)


async def read_lab_missing(
    api: Client, nodes: Collection[str] = (), *, storage_may_fail: bool = False
) -> list[Missing]:
    """Return what the lab's clusters lack. Those of `nodes` that are in none must be connected."""
    try:
        clusters = await api.get("/clusters")
        members = {node["name"] for cluster in clusters for node in cluster["nodes"]}
        missing = await _missing_free_nodes(api, set(nodes) - members)
    except (Unreachable, RequestRefused) as error:
        return [unanswered(error)]
    # Without a cluster, there must still be a leader that could form one.
    for each in [api.for_cluster(cluster["name"]) for cluster in clusters] or [api]:
        missing += await read_missing(each, storage_may_fail=storage_may_fail)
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


@contextlib.asynccontextmanager
async def reporting_waits(api: Client, nodes: Collection[str], note: Note) -> AsyncIterator[None]:
    """If the body takes long, say what the cluster is waiting for, and again when that changes."""

    async def report() -> None:
        said = ""
        while True:
            await asyncio.sleep(REPORT_INTERVAL_S)
            with contextlib.suppress(CliError):  # the body reports what matters of that
                text = describe(await read_lab_missing(api, nodes))
                if text and text != said:
                    note(f"the cluster is waiting for {text}")
                said = text

    reporter = asyncio.create_task(report())
    try:
        yield
    finally:
        reporter.cancel()
        await asyncio.wait([reporter])


async def until_new_lab_settled(api: Client, name: str, note: Note = lambda _message: None) -> None:
    """As `until_settled`, for a caller that removes the lab if this fails."""
    remedy = "the lab is removed; check its topology and the load of this machine, and try again"
    await until_settled(api, f"lab {name!r} was started", note, remedy=remedy)


async def until_settled(
    api: Client,
    done: str,
    note: Note = lambda _message: None,
    *,
    remedy: str = SEE_STATUS,
    nodes: Collection[str] = (),
    is_expected: Callable[[], bool] = lambda: True,
    blocked_vm_wait_s: float = BLOCKED_WAIT_S,
    storage_wait_s: float = math.inf,
) -> None:
    """Wait until a lab without faults has settled, or `is_expected` says that it need not.

    Raises Inconclusive, whose message begins with `done`. What is blocked goes to `note`. So does a
    witness or volume that has still failed after `storage_wait_s`. In a lab that has been in use,
    that can be lasting and no fault of the list, as after its folder was moved or a LUN was lost.
    """
    clock = BackoffClock()

    async def read() -> Sequence[Missing]:
        if not is_expected():
            return ()
        storage_may_fail = clock.waited_s() >= storage_wait_s
        return await read_lab_missing(api, nodes, storage_may_fail=storage_may_fail)

    blocked = await wait_until_settled(
        read, clock, done, remedy=remedy, blocked_vm_wait_s=blocked_vm_wait_s
    )
    if blocked:
        note(blocked_warning(blocked))
