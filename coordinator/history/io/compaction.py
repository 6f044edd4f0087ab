"""Compacts etcd's history of revisions, which would otherwise grow until its quota is reached.

Compaction drops overwritten and deleted values, never a current one. It applies to the whole etcd,
so also to the history and the watches of other programs. That is why it runs only on request.
"""

import asyncio
from collections.abc import Callable

import structlog

from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import COMPACTION
from protocol.errors import StoreError, StoreIndefinite

ALREADY_COMPACTED = "required revision has been compacted"
REMEDY = (
    "if etcd forbids it, start etcd with --auto-compaction-retention 5m and the coordinators "
    "without --etcd-compaction-s"
)


async def compact_periodically(
    store: EtcdStore, interval_s: float, leads: Callable[[], bool]
) -> None:
    """While this coordinator leads, drop the revisions that are older than `interval_s`.

    A follower whose watch is further behind than that reads the rows again. Followers note the
    revisions too, so that frequent changes of leader do not prevent compaction.
    """
    log = structlog.get_logger(part="history")
    noted = compacted = 0
    last_error = ""
    while True:
        try:
            if noted > compacted and leads():
                await _compact(store, noted)
                compacted, last_error = noted, ""
                log.info("etcd-compacted", revision=compacted)
            noted = await store.revision()
        except (StoreError, StoreIndefinite) as exc:
            if str(exc) != last_error:
                log.warning("etcd-compaction-failed", reason=str(exc), remedy=REMEDY)
            last_error = str(exc)
        await asyncio.sleep(interval_s)


async def _compact(store: EtcdStore, revision: int) -> None:
    try:
        await store.gateway.write(COMPACTION, {"revision": str(revision)})
    except StoreError as exc:
        if ALREADY_COMPACTED not in str(exc):
            raise
