"""The follower's I/O: keeps the row mirror up to date and serves status from it."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing

import structlog

from coordinator.follower_core import MIRRORED_PREFIXES, FollowerCore
from coordinator.history.io.attempts import load_prefix
from coordinator.io.driver import Observer
from coordinator.leadership.candidacy import Candidate
from coordinator.requests import Request, Response
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.control_plane import ControlPlane
from coordinator.store.interface import Row
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import AccessDenied
from protocol.errors import PeerUnreachable, ProtocolError, StoreError, StoreIndefinite
from protocol.io import timeouts
from protocol.io.clock import WallClockWatch
from protocol.io.link import Link
from protocol.io.port_holders import find_holder
from protocol.messages import HelloRejected

RETRY_INTERVAL_S = 0.5
HELLO_TIMEOUT_S = 2.0


class Follower:
    """Mirrors the leader's writes, and redirects agents and requests to the leader."""

    def __init__(
        self,
        core: FollowerCore,
        store: EtcdStore,
        observer: Observer,
        clock: Callable[[], float],
    ) -> None:
        self._core = core
        self._store = store
        self._observer = observer
        self._clock = clock
        self._wall_clock = WallClockWatch()
        self._log = structlog.get_logger(part="follower")

    async def run(self) -> None:
        """Mirror the store until cancelled, retrying after errors."""
        while True:
            try:
                await self._mirror()
            except (StoreError, StoreIndefinite) as exc:
                if not isinstance(exc, AccessDenied):  # that has its own, rate-limited line
                    self._log.info("store-failed", reason=str(exc))
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _mirror(self) -> None:
        revision = await self._store.revision()
        self._core.reset(await self._all_rows())
        self._observer.on_change()
        self._observer.on_write()
        async with aclosing(self._store.watch("", revision + 1)) as changes:
            async for row in changes:
                self._core.apply_row(row)
                self._observer.on_change()
                if row.key.startswith("event/"):
                    self._observer.on_write()

    async def _all_rows(self) -> tuple[Row, ...]:
        rows: list[Row] = []
        for prefix in MIRRORED_PREFIXES:
            rows += await load_prefix(self._store, prefix)
        return tuple(rows)

    def on_holder_observed(self, holder: Candidate | None) -> None:
        self._core.set_election_holder(holder)
        self._observer.on_change()

    def on_control_plane(self, control_plane: ControlPlane) -> None:
        self._core.set_control_plane(control_plane)
        self._observer.on_change()

    def on_store_full(self, reason: str) -> None:
        self._core.set_store_full(reason)
        self._observer.on_change()

    @property
    def is_loaded(self) -> bool:
        return self._core.is_loaded

    def snapshot(self) -> StatusSnapshot:
        if step_s := self._wall_clock.take_step_s():
            self._core.step_wall_clock(step_s)
        snapshot = self._core.snapshot(self._clock())
        snapshot.find_holder = find_holder
        return snapshot

    async def ask(self, request: Request) -> Response:
        return self._core.refusal()

    async def serve(self, link: Link) -> None:
        """Wait for the agent's Hello, then reject it so that it tries another coordinator."""
        try:
            async with timeouts.timeout(HELLO_TIMEOUT_S):
                await link.receive()
            await link.send(HelloRejected(self._core.rejection_reason()))
        except (PeerUnreachable, ProtocolError, TimeoutError) as exc:
            self._log.debug("agent-gone", peer=link.peer, reason=str(exc))
