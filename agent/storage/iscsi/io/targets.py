"""A node's iSCSI disks: one self-healing session per portal, and LUN discovery."""

import asyncio
import os
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Any

from agent.io.clock import boottime
from agent.storage.errors import DiskError, MediumError, PathLost
from agent.storage.iscsi import commands
from agent.storage.iscsi.errors import LoginRefused, SessionBroken
from agent.storage.iscsi.io.connection import Connection, Portal, connect
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.multipath import Paths
from agent.storage.iscsi.session_states import SessionTimeouts
from agent.storage.iscsi.tasks import Task, Verdict, interpret_status
from protocol.disks import DiskId, RegistrationKey
from protocol.iscsi.chap import Credentials
from protocol.iscsi.names import lun_field
from protocol.iscsi.negotiation import Preferences
from protocol.scsi.capacity import read_luns
from protocol.scsi.errors import BadResponse

NO_PATH_TIMEOUT_S = 3.0
"""How long a command waits for a path before it fails with `PathLost`."""

SETTLE_TIMEOUT_S = 10.0
"""How long a write waits for its previous session to end before it can be retried."""

FIRST_CONNECT_WAIT_S = 2.0
QUERY_ATTEMPTS_MAX = 10

ChangeCallback = Callable[[], None]
ConflictCallback = Callable[[DiskId, RegistrationKey, str], None]


@dataclass(frozen=True, slots=True)
class Account:
    """The initiator name, target name and credentials that this node logs in with."""

    initiator: str
    target: str
    credentials: Credentials | None = None


@dataclass(frozen=True, slots=True)
class Settings:
    """Session parameters and timeouts."""

    offered_params: Preferences = field(default_factory=Preferences)
    timeouts: SessionTimeouts = field(default_factory=SessionTimeouts)
    no_path_s: float = NO_PATH_TIMEOUT_S
    settle_s: float = SETTLE_TIMEOUT_S
    unguarded: bool = False
    """Allow writes without a registration until a key is set. For disks outside a cluster."""


class IscsiLuns:
    """The iSCSI implementation of `agent.storage.iscsi.io.lun.Luns`."""

    def __init__(
        self, portals: Sequence[Portal], account: Account, settings: Settings | None = None
    ) -> None:
        self._settings = settings or Settings()
        self._portals = tuple(portals)
        self._account = account
        self._isid_prefix = os.urandom(3)
        """Part of each ISID.

        A path keeps its ISID for the whole incarnation. The next incarnation uses new ones, so
        state left at the target does not affect it.
        """

        self.unguarded = self._settings.unguarded
        self.paths = Paths.create(len(self._portals))
        self._luns: dict[DiskId, IscsiLun] = {}
        self._connections: dict[int, Connection] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._change_waiter: asyncio.Future[None] | None = None
        self._on_change: ChangeCallback = lambda: None
        self._on_conflict: ConflictCallback = lambda disk, key, reason: None
        self._is_closing = False

    @property
    def luns(self) -> Mapping[DiskId, IscsiLun]:
        return MappingProxyType(self._luns)

    @property
    def down_reason(self) -> str:
        return "; ".join(dict.fromkeys(self.paths.reasons.values()))

    def watch(self, on_change: ChangeCallback, on_conflict: ConflictCallback) -> None:
        self._on_change, self._on_conflict = on_change, on_conflict

    async def start(self) -> None:
        """Connect. Return once each portal has been tried, or after `FIRST_CONNECT_WAIT_S`."""
        self._connect_due_paths()
        attempts = set(self._tasks)
        self._spawn(self._maintain_paths())
        if attempts:
            await asyncio.wait(attempts, timeout=FIRST_CONNECT_WAIT_S)

    def _connect_due_paths(self) -> None:
        for path in self.paths.due(self._now()):
            self.paths.mark_connecting(path)
            self._spawn(self._connect_path(path))

    async def close(self) -> None:
        """Stop reconnecting, and log out where possible."""
        self._is_closing = True
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        logouts = [connection.logout() for connection in self._connections.values()]
        await asyncio.gather(*logouts)

    # ---- used by `IscsiLun`

    def connection(self, path: int) -> Connection | None:
        return self._connections.get(path)

    def notify_change(self) -> None:
        self._wake_waiters()
        self._on_change()

    def notify_conflict(self, disk: DiskId, key: RegistrationKey, reason: str) -> None:
        self._on_conflict(disk, key, reason)
        self.notify_change()

    def abort_path(self, path: int, reason: str) -> None:
        """Abort the path's session. It reconnects automatically."""
        connection = self._connections.get(path)
        if connection is not None:
            connection.abort(reason)

    def start_registration(self, lun: IscsiLun, path: int) -> None:
        connection = self._connections.get(path)
        if connection is not None:
            self._spawn(lun.register_path(path, connection))

    async def wait_for_path(
        self, choose: Callable[[], int | None], describe_failure: Callable[[], str]
    ) -> int:
        """Wait until `choose` returns a path. Raises `PathLost` on timeout."""
        result: int | None = None

        def chosen() -> bool:
            nonlocal result
            result = choose()
            return result is not None

        if not await self._wait_until(chosen, self._settings.no_path_s):
            raise PathLost(describe_failure())
        assert result is not None
        return result

    async def wait_settled(self, path: int, is_abandoned: Callable[[], bool]) -> None:
        """Wait until no command of this path's previous session can still be executed.

        Returns early if `is_abandoned`, because the command will then not be retried.
        """
        settings = self._settings
        timeout_s = settings.settle_s if self.paths.up else settings.no_path_s
        if not await self._wait_until(
            lambda: path not in self.paths.unsettled or is_abandoned(), timeout_s
        ):
            raise PathLost(
                "the session that carried the write may still be alive at the target, and it "
                "cannot be ended through any portal of its group"
            )

    async def _wait_until(self, predicate: Callable[[], bool], timeout_s: float) -> bool:
        end = self._now() + timeout_s
        while not predicate():
            left_s = end - self._now()
            if left_s <= 0 or self._is_closing:
                return False
            await self.wait_for_change(left_s)
        return True

    # ---- the clock, the event loop and the sockets; the simulation overrides these

    def _now(self) -> float:
        return boottime()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def wait_for_change(self, timeout_s: float) -> None:
        if self._change_waiter is None:
            self._change_waiter = asyncio.get_running_loop().create_future()
        await asyncio.wait([self._change_waiter], timeout=timeout_s)

    def _wake_waiters(self) -> None:
        waiter, self._change_waiter = self._change_waiter, None
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    async def _connect(
        self, portal: int, identity: Identity, on_end: Callable[[], None]
    ) -> Connection:
        timeouts = self._settings.timeouts
        return await connect(self._portals[portal], identity, timeouts, lambda _: on_end())

    # ---- path maintenance

    async def _maintain_paths(self) -> None:
        """Settle and reconnect failed paths, until cancelled."""
        while True:
            pair = self.paths.next_to_settle()
            if pair is not None:
                await self._settle(*pair)
            self._connect_due_paths()
            due = self.paths.next_retry_at()
            wait_s = 1.0 if due is None else min(1.0, max(0.01, due - self._now()))
            await self.wait_for_change(wait_s)

    def _identity(self, path: int) -> Identity:
        account = self._account
        return Identity(
            initiator=account.initiator,
            target=account.target,
            isid=random_isid(self._isid_prefix + path.to_bytes(2, "big")),
            credentials=account.credentials,
            offered_params=self._settings.offered_params,
        )

    async def _connect_path(self, path: int) -> None:
        try:
            connection = await self._connect(
                path, self._identity(path), lambda: self._on_session_end(path)
            )
        except (SessionBroken, LoginRefused) as error:
            self.paths.mark_down(path, error.message, self._now())
            self.notify_change()
            return
        try:
            self._connections[path] = connection
            self.paths.unsettled.discard(path)  # this login replaced the old session
            await self._discover(path, connection)
            for lun in list(self._luns.values()):
                await lun.register_path(path, connection)
        except DiskError as error:
            connection.abort(error.message)
        if connection.is_up:
            self.paths.mark_up(path, connection.session.portal_group)
            for lun in self._luns.values():
                if path not in lun.registration.numbers:
                    self.start_registration(
                        lun, path
                    )  # a key was set while this path was coming up
        elif self._connections.get(path) is connection:  # the path may have a newer one by now
            del self._connections[path]
            self.paths.mark_down(path, connection.session.end_reason, self._now())
        self.notify_change()

    def _on_session_end(self, path: int) -> None:
        """Handle the end of a path's session or connection attempt."""
        connection = self._connections.pop(path, None)
        if connection is None or self._is_closing:
            return
        self.paths.mark_down(path, connection.session.end_reason, self._now(), unanswered=True)
        self.notify_change()

    async def _settle(self, path: int, via_path: int) -> None:
        """End a failed path's session by reinstating it through another portal and logging out."""
        identity = replace(self._identity(path), offered_params=Preferences())
        try:
            connection = await self._connect(via_path, identity, lambda: None)
        except (SessionBroken, LoginRefused):
            return
        if connection.session.portal_group == self.paths.groups.get(path):
            self.paths.mark_settled(path)
        await connection.logout()
        self.notify_change()

    # ---- discovery

    async def _discover(self, path: int, connection: Connection) -> None:
        """List and identify the disks on a path."""
        try:
            numbers = read_luns(
                await self._query(connection, 0, commands.REPORT_LUNS, commands.RESPONSE_BYTES)
            )
        except BadResponse as error:
            raise MediumError(error.message) from None
        for number in numbers:
            if number >= 0:
                unit = await self._identify(connection, number)
                if unit is not None:
                    disk = DiskId(unit.naa)
                    if disk not in self._luns:
                        self._luns[disk] = IscsiLun(self, unit)
                    self._luns[disk].add_path(path, number)

    async def _identify(self, connection: Connection, number: int) -> commands.Unit | None:
        inquiry = await self._query(connection, number, commands.INQUIRE, 255)
        if not commands.is_disk(inquiry):
            return None
        try:
            ids = await self._query(connection, number, commands.INQUIRE_IDS, 255)
            capacity = await self._query(connection, number, commands.READ_CAPACITY, 32)
            try:
                limits = await self._query(connection, number, commands.INQUIRE_LIMITS, 255)
            except MediumError:
                limits = b""  # the page is optional
            return commands.parse_unit(inquiry, ids, limits, capacity)
        except MediumError:
            return None  # a failed unit must not hide the others

    async def _query(
        self, connection: Connection, number: int, cdb: bytes, max_bytes: int
    ) -> bytes:
        target = bytearray(max_bytes)
        result = None
        for _ in range(QUERY_ATTEMPTS_MAX):
            task = Task(lun_field(number), cdb, memoryview(target))
            if not await connection.execute(task):
                raise SessionBroken(connection.session.end_reason)
            result = interpret_status(task)
            if result.verdict is Verdict.FINE:
                return bytes(target[: task.received_bytes])
            if result.verdict is Verdict.FAILED:
                break
        raise MediumError(result.error.message if result and result.error else "no response")
