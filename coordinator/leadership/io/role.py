"""Switches a coordinator's API and agent links between the leader and follower roles."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import structlog

from coordinator.config import CoordinatorConfig
from coordinator.core import CoordinatorCore
from coordinator.follower_core import FollowerCore
from coordinator.history.io.compaction import compact_periodically
from coordinator.io.driver import Backend, Driver, Observer
from coordinator.leadership.candidacy import Candidate, Deposed, ForceWaiting, QuorumChanged
from coordinator.leadership.io.election import Election
from coordinator.leadership.io.follower import Follower
from coordinator.leadership.io.standbys import StandbyTracker
from coordinator.requests import Request, Response
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.control_plane import ControlPlane, CoordinatorHealth, EtcdMemberHealth
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_members import MemberProber
from protocol.io.link import Link
from protocol.names import AttemptId


class RoleSwitch:
    """One of several coordinators. It follows, and leads with a fresh core whenever elected.

    It observes the driver to keep the election informed, and forwards the notifications.
    """

    def __init__(
        self,
        store: EtcdStore,
        config: Callable[[], CoordinatorConfig],
        clock: Callable[[], float],
        state_dir: Path | None = None,
        compaction_s: float = 0.0,
    ) -> None:
        self._state_dir, self._compaction_s = state_dir, compaction_s
        self._store, self._config, self._clock = store, config, clock
        self._log = structlog.get_logger(part="seat")
        self._observer: Observer | None = None
        self._elected = asyncio.Event()
        self._stopped = asyncio.Event()
        self._has_quorum = False
        self._is_force_waiting = False
        self._driver: Driver | None = None
        self._follower = Follower(FollowerCore(config()), store, self, clock)
        self._backend: Backend = self._follower
        self._election: Election | None = None
        self._control_plane = ControlPlane()
        self._is_control_plane_new = asyncio.Event()

    def set_observer(self, observer: Observer) -> None:
        self._observer = observer

    async def run(self, api: str) -> None:
        """Run until `stop`. `api` is the address to which followers redirect clients."""
        me = Candidate(self._config().leader, api)
        self._election = Election(
            self._store,
            me,
            self._clock,
            begin=self._on_elected,
            end=self._on_step_down,
            seen=self._follower.on_holder_observed,
            full=self._follower.on_store_full,
        )
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(self._follower.run()),
                group.create_task(self._election.run()),
                group.create_task(self._lead_when_elected()),
                group.create_task(StandbyTracker(self._store, me, self._on_coordinators).run()),
                group.create_task(MemberProber(self._store.gateway, self._on_members).run()),
                group.create_task(self._pass_on_control_plane()),
            ]
            if self._compaction_s:
                compaction = compact_periodically(
                    self._store, self._compaction_s, lambda: self._driver is not None
                )
                tasks.append(group.create_task(compaction))
            await self._stopped.wait()
            if self._driver is not None:
                self._driver.stop()
            for task in tasks:
                task.cancel()

    def stop(self) -> None:
        self._stopped.set()

    async def _lead_when_elected(self) -> None:
        while True:
            await self._elected.wait()
            core = CoordinatorCore(self._config(), self._clock())
            driver = Driver(core, self._store, self._config().leader, self._clock, self._state_dir)
            driver.set_observer(self)
            self._driver = self._backend = driver
            self._has_quorum = False
            self._is_control_plane_new.set()
            self._is_force_waiting = False
            try:
                await driver.run()
            finally:
                self._become_follower(driver)

    def _on_elected(self) -> None:
        self._elected.set()

    def _on_step_down(self, reason: str) -> None:
        """Stop leading immediately, even if the driver still has operations in flight."""
        self._elected.clear()
        if self._driver is not None:
            self._become_follower(self._driver)

    def _become_follower(self, driver: Driver) -> None:
        driver.stop()
        if self._driver is driver:
            self._driver = None
            self._backend = self._follower
            self.on_change()

    # ---- The health of the other coordinators and of etcd

    def _on_coordinators(self, coordinators: tuple[CoordinatorHealth, ...]) -> None:
        self._on_control_plane(replace(self._control_plane, coordinators=coordinators))

    def _on_members(self, members: tuple[EtcdMemberHealth, ...]) -> None:
        self._on_control_plane(replace(self._control_plane, etcd_members=members))

    def _on_control_plane(self, control_plane: ControlPlane) -> None:
        if control_plane != self._control_plane:
            self._control_plane = control_plane
            self._is_control_plane_new.set()

    async def _pass_on_control_plane(self) -> None:
        while True:
            await self._is_control_plane_new.wait()
            self._is_control_plane_new.clear()
            self._follower.on_control_plane(self._control_plane)
            if self._driver is not None:
                await self._driver.update_control_plane(self._control_plane)

    # ---- Called by the API and the agent listener

    @property
    def is_loaded(self) -> bool:
        return self._backend.is_loaded

    def snapshot(self) -> StatusSnapshot:
        return self._backend.snapshot()

    async def ask(self, request: Request) -> Response:
        return await self._backend.ask(request)

    async def serve(self, link: Link) -> None:
        await self._backend.serve(link)

    # ---- Called by the driver

    def on_change(self) -> None:
        if self._driver is not None:
            self._update_election(self._driver.core)
        if self._observer is not None:
            self._observer.on_change()

    def _update_election(self, core: CoordinatorCore) -> None:
        assert self._election is not None, "a driver runs only after an election"
        if core.deposed:
            self._election.feed(Deposed())
        elif core.leads is not self._has_quorum:
            self._has_quorum = core.leads
            self._election.feed(QuorumChanged(core.leads))
        if core.is_force_waiting is not self._is_force_waiting:
            self._is_force_waiting = core.is_force_waiting
            self._election.feed(ForceWaiting(core.is_force_waiting))

    def on_write(self) -> None:
        if self._observer is not None:
            self._observer.on_write()

    def on_progress(self, attempt: AttemptId) -> None:
        if self._observer is not None:
            self._observer.on_progress(attempt)
