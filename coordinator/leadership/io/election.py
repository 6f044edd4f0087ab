"""Runs the election on etcd, using a lease and a key attached to it."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import structlog

from coordinator.leadership import candidacy
from coordinator.leadership.candidacy import Candidacy, Candidate, ElectionRole
from coordinator.store.interface import StoreFull, pack, unpack
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import AccessDenied, from_base64, to_base64
from protocol.errors import StoreError, StoreIndefinite
from protocol.io import timeouts

LEASE_S = 3
"""The election lease. etcd requires whole seconds, and no less than its own election timeout."""

REQUEST_TIMEOUT_S = 1.0
"""Timeout per etcd member, short enough to try several within one lease."""

LEADER_KEY = "leader"


class Election:
    """Executes a `Candidacy`'s actions under a store's prefix.

    `begin` is called on winning and `end` on stepping down. `seen` receives each observed holder,
    or None if there is none. `full` receives the reason if etcd has no space for a campaign.
    """

    def __init__(
        self,
        store: EtcdStore,
        me: Candidate,
        clock: Callable[[], float],
        *,
        begin: Callable[[], None],
        end: Callable[[str], None],
        seen: Callable[[Candidate | None], None],
        full: Callable[[str], None] | None = None,
    ) -> None:
        self._store, self._me, self._clock = store, me, clock
        self._begin, self._end, self._seen = begin, end, seen
        self._full = full
        self._candidacy = Candidacy(LEASE_S, clock())
        self._log = structlog.get_logger(part="election", coordinator=me.name)
        self._lease: str | None = None
        self._group = asyncio.TaskGroup()
        self._wake = asyncio.Event()
        self._in_flight: set[str] = set()

    @property
    def elected(self) -> bool:
        return self._candidacy.role is ElectionRole.ELECTED

    async def run(self) -> None:
        """Take part in the election until cancelled, then revoke any lease held."""
        try:
            async with self._group:
                while True:
                    self.feed(candidacy.Tick())
                    self._wake.clear()
                    left_s = self._candidacy.wake_at() - self._clock()
                    try:
                        async with timeouts.timeout(min(max(left_s, 0.01), 1.0)):
                            await self._wake.wait()
                    except TimeoutError:
                        continue
        finally:
            await asyncio.shield(self._revoke_lease())

    def feed(self, event: candidacy.Event) -> None:
        for action in self._candidacy.handle(event, self._clock()):
            match action:
                case candidacy.ReadHolder():
                    self._start_operation("look", self._read_holder)
                case candidacy.Campaign():
                    self._start_operation("campaign", self._campaign)
                case candidacy.RenewLease():
                    self._start_operation("keep", self._renew_lease)
                case candidacy.RevokeLease():
                    self._start_operation("give-back", self._revoke_lease)
                case candidacy.Lead():
                    self._log.info("elected")
                    self._begin()
                case candidacy.StepDown(reason):
                    self._log.warning("let-go", reason=reason)
                    self._end(reason)
        self._wake.set()

    def _start_operation(self, kind: str, work: Callable[[], Awaitable[None]]) -> None:
        """Start an operation unless one of its kind is running, so a slow etcd is not flooded."""
        if kind not in self._in_flight:
            self._in_flight.add(kind)
            self._group.create_task(self._run_operation(kind, work))

    async def _run_operation(self, kind: str, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except (StoreError, StoreIndefinite) as exc:
            if not isinstance(exc, AccessDenied):  # that has its own, rate-limited line
                self._log.info("etcd-failed", asked=kind, reason=str(exc))
            if isinstance(exc, StoreFull) and self._full is not None:
                self._full(str(exc))
            if kind == "look":
                self._seen(None)  # the last known leader may be outdated
            elif kind == "campaign":
                await self._revoke_lease()
                self.feed(candidacy.NotWon())
        finally:
            self._in_flight.discard(kind)

    # ---- etcd

    async def _read_holder(self) -> None:
        key = {"key": self._store.key(LEADER_KEY)}
        holder = _parse_holder(await self._store.gateway.read("kv/range", key))
        self._seen(holder)
        self.feed(candidacy.HolderObserved(holder))

    async def _campaign(self) -> None:
        """Try to create the leader key with a new lease. Whoever creates it is elected."""
        gateway, asked_at = self._store.gateway, self._clock()
        granted = await gateway.write("lease/grant", {"TTL": str(LEASE_S)}, REQUEST_TIMEOUT_S)
        self._lease = str(granted["ID"])
        key = self._store.key(LEADER_KEY)
        value = pack({"name": self._me.name, "api": self._me.api})
        put = {"key": key, "value": to_base64(value), "lease": self._lease}
        body = {
            "compare": [{"key": key, "target": "CREATE", "create_revision": "0"}],
            "success": [{"request_put": put}],
        }
        response = await gateway.write("kv/txn", body, REQUEST_TIMEOUT_S)
        if response.get("succeeded"):
            self.feed(candidacy.Won(asked_at))
            return
        await self._revoke_lease()
        self.feed(candidacy.NotWon())

    async def _renew_lease(self) -> None:
        asked_at, lease = self._clock(), self._lease
        if lease is None:
            return
        response = await self._store.gateway.write(
            "lease/keepalive", {"ID": lease}, REQUEST_TIMEOUT_S
        )
        if lease != self._lease:
            return
        if int(response.get("TTL", 0)) > 0:
            self.feed(candidacy.LeaseRenewed(asked_at))
        else:
            self.feed(candidacy.LeaseEnded())

    async def _revoke_lease(self) -> None:
        lease, self._lease = self._lease, None
        if lease is None:
            return
        try:
            await self._store.gateway.write("lease/revoke", {"ID": lease}, REQUEST_TIMEOUT_S)
        except (StoreError, StoreIndefinite) as exc:
            self._log.debug("lease-not-revoked", reason=str(exc))  # it expires anyway


def _parse_holder(response: dict[str, Any]) -> Candidate | None:
    kvs = response.get("kvs", ())
    if not kvs:
        return None
    value = unpack(from_base64(kvs[0]["value"]))
    return Candidate(str(value["name"]), str(value["api"]))
