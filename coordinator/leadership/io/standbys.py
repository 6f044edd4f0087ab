"""Each coordinator keeps a key with a lease in etcd, which tells the others that it could lead."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from dataclasses import replace

from coordinator.leadership.candidacy import Candidate
from coordinator.leadership.io.election import REQUEST_TIMEOUT_S
from coordinator.store.control_plane import CoordinatorHealth, CoordinatorState
from coordinator.store.interface import Row, pack
from coordinator.store.io.etcd import ALIVE_LEASE_S, ALIVE_SUFFIX, COORDINATOR_KEYS, EtcdStore
from coordinator.store.io.etcd_gateway import to_base64
from protocol.errors import StoreError, StoreIndefinite
from protocol.version import VERSION

INTERVAL_S = 1.0


class StandbyTracker:
    """Keeps this coordinator's key, and reports all coordinators that have ever started."""

    def __init__(
        self,
        store: EtcdStore,
        me: Candidate,
        report: Callable[[tuple[CoordinatorHealth, ...]], None],
    ) -> None:
        self._store = store
        self._me = me
        self._report = report
        self._lease: str | None = None

    async def run(self) -> None:
        seen: tuple[CoordinatorHealth, ...] = ()
        while True:
            with contextlib.suppress(StoreError, StoreIndefinite):  # the election logs the cause
                await self._renew_own_key()
            try:
                seen = _coordinators(await self._store.range(COORDINATOR_KEYS))
            except StoreError:
                seen = tuple(replace(other, state=CoordinatorState.UNKNOWN) for other in seen)
            self._report(seen)
            await asyncio.sleep(INTERVAL_S)

    async def _renew_own_key(self) -> None:
        gateway = self._store.gateway
        if self._lease is not None:
            renewed = await gateway.write("lease/keepalive", {"ID": self._lease}, REQUEST_TIMEOUT_S)
            if int(renewed.get("TTL", 0)) > 0:
                return
        granted = await gateway.write("lease/grant", {"TTL": str(ALIVE_LEASE_S)})
        claim = await self._store.get(COORDINATOR_KEYS + self._me.name)
        if claim.value is None:
            return
        stated = {**claim.value, "api": self._me.api, "release": VERSION}
        with_api = {
            "key": self._store.key(claim.key),
            "value": to_base64(pack(stated)),
        }
        alive = {
            "key": self._store.key(claim.key + ALIVE_SUFFIX),
            "value": to_base64(pack({"release": VERSION})),
            "lease": granted["ID"],
        }
        puts = [{"request_put": with_api}, {"request_put": alive}]
        await gateway.write("kv/txn", {"success": puts})
        self._lease = str(granted["ID"])


def _coordinators(rows: Sequence[Row]) -> tuple[CoordinatorHealth, ...]:
    keys = {row.key for row in rows}
    coordinators = []
    for row in rows:
        if row.value is None or row.key.endswith(ALIVE_SUFFIX):
            continue
        if row.key + ALIVE_SUFFIX in keys:
            state = CoordinatorState.STANDBY
        elif "api" in row.value:
            state = CoordinatorState.DOWN
        else:
            state = CoordinatorState.UNKNOWN  # it has only just claimed its name
        name = row.key.removeprefix(COORDINATOR_KEYS)
        api = str(row.value.get("api", ""))
        release = row.value.get("release")
        coordinators.append(CoordinatorHealth(name, state, api, release))
    return tuple(coordinators)
