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
from agent.storage.iscsi.io.connection import Connection, Portal, connected
from agent.storage.iscsi.io.device import IscsiLun
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.multipath import Paths
from agent.storage.iscsi.session_states import Patience
from agent.storage.iscsi.tasks import Task, Verdict, ending
from protocol.disks import DiskId, RegistrationKey
from protocol.iscsi.chap import Credentials
from protocol.iscsi.names import lun_field
from protocol.iscsi.negotiation import Wishes
from protocol.scsi.capacity import read_luns
from protocol.scsi.errors import BadResponse

NO_PATH_S = 3.0
"""How long a command waits for a path before it fails with `PathLost`."""

SETTLE_S = 10.0
"""How long a write waits for its previous session to end before it can be retried."""

FIRST_LOOK_S = 2.0
ASKED_REPEATS = 10

Changed = Callable[[], None]
Conflicted = Callable[[DiskId, RegistrationKey, str], None]


@dataclass(frozen=True, slots=True)
class Account:
    """The initiator name, target name and credentials that this node logs in with."""

    initiator: str
    target: str
    credentials: Credentials | None = None


@dataclass(frozen=True, slots=True)
class Settings:
    """Session parameters and timeouts."""

    wishes: Wishes = field(default_factory=Wishes)
    patience: Patience = field(default_factory=Patience)
    no_path_s: float = NO_PATH_S
    settle_s: float = SETTLE_S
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
        self._life = os.urandom(3)
        """Part of each ISID.

        A path keeps its ISID for the whole incarnation. The next incarnation uses new ones, so
        state left at the target does not affect it.
        """

        self.unguarded = self._settings.unguarded
        self.paths = Paths.of(len(self._portals))
        self._luns: dict[DiskId, IscsiLun] = {}
        self._connections: dict[int, Connection] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._news: asyncio.Future[None] | None = None
        self._on_change: Changed = lambda: None
        self._on_conflict: Conflicted = lambda disk, key, reason: None
        self._is_closing = False

    @property
    def luns(self) -> Mapping[DiskId, IscsiLun]:
        return MappingProxyType(self._luns)

    @property
    def why_down(self) -> str:
        return "; ".join(self.paths.reasons.values())

    def watch(self, changed: Changed, conflicted: Conflicted) -> None:
        self._on_change, self._on_conflict = changed, conflicted

    async def start(self) -> None:
        """Connect. Return once each portal has been tried, or after `FIRST_CONNECT_WAIT_S`."""
        tries = self._begin_tries()
        self._begin(self._keep())
        if tries:
            await asyncio.wait(tries, timeout=FIRST_LOOK_S)

    def _begin_tries(self) -> list["asyncio.Task[None]"]:
        return [self._begin(self._try(path)) for path in self._taken()]

    def _taken(self) -> list[int]:
        """Mark the paths that are due as connecting, and return them."""
        due = self.paths.due(boottime())
        for path in due:
            self.paths.try_now(path)
        return due

    async def close(self) -> None:
        """Stop reconnecting, and log out where possible."""
        self._is_closing = True
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        leaving = [connection.leave() for connection in self._connections.values()]
        await asyncio.gather(*leaving)

    # ---- used by `IscsiLun`

    def connection(self, path: int) -> Connection | None:
        return self._connections.get(path)

    def changed(self) -> None:
        news, self._news = self._news, None
        if news is not None and not news.done():
            news.set_result(None)
        self._on_change()

    def conflicted(self, disk: DiskId, key: RegistrationKey, reason: str) -> None:
        self._on_conflict(disk, key, reason)
        self.changed()

    def cut(self, path: int, reason: str) -> None:
        """Abort the path's session. It reconnects automatically."""
        connection = self._connections.get(path)
        if connection is not None:
            connection.abort(reason)

    def enrol(self, lun: IscsiLun, path: int) -> None:
        connection = self._connections.get(path)
        if connection is not None:
            self._begin(lun.enrol(path, connection))

    async def path_for(self, choose: Callable[[], int | None], why: Callable[[], str]) -> int:
        """Wait until `choose` returns a path. Raises `PathLost` on timeout."""
        found: int | None = None

        def chosen() -> bool:
            nonlocal found
            found = choose()
            return found is not None

        if not await self._until(chosen, self._settings.no_path_s):
            raise PathLost(why())
        assert found is not None
        return found

    async def settled(self, path: int) -> None:
        """Wait until no command of this path's previous session can still be executed."""
        settings = self._settings
        timeout_s = settings.settle_s if self.paths.up else settings.no_path_s
        if not await self._until(lambda: path not in self.paths.unsettled, timeout_s):
            raise PathLost(
                "the session that carried the write may still be alive at the target, and it "
                "cannot be ended through any portal of its group"
            )

    async def _until(self, holds: Callable[[], bool], timeout_s: float) -> bool:
        end = boottime() + timeout_s
        while not holds():
            left_s = end - boottime()
            if left_s <= 0 or self._is_closing:
                return False
            if self._news is None:
                self._news = asyncio.get_running_loop().create_future()
            await asyncio.wait([self._news], timeout=left_s)
        return True

    # ---- path maintenance

    def _begin(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _keep(self) -> None:
        """Reconnect and settle failed paths, until cancelled."""
        while True:
            self._begin_tries()
            pair = self.paths.settling()
            if pair is not None:
                await self._settle(*pair)
            due = self.paths.next_at()
            wait_s = 1.0 if due is None else min(1.0, max(0.01, due - boottime()))
            if self._news is None:
                self._news = asyncio.get_running_loop().create_future()
            await asyncio.wait([self._news], timeout=wait_s)

    def _identity(self, path: int) -> Identity:
        account = self._account
        return Identity(
            initiator=account.initiator,
            target=account.target,
            isid=random_isid(self._life + path.to_bytes(2, "big")),
            credentials=account.credentials,
            wishes=self._settings.wishes,
        )

    async def _try(self, path: int) -> None:
        patience = self._settings.patience
        try:
            connection = await connected(
                self._portals[path], self._identity(path), patience, lambda _: self._ended(path)
            )
        except (SessionBroken, LoginRefused) as error:
            self.paths.lost(path, error.message, boottime())
            self.changed()
            return
        try:
            self._connections[path] = connection
            self.paths.unsettled.discard(path)  # this login replaced the old session
            await self._look(path, connection)
            for lun in list(self._luns.values()):
                await lun.enrol(path, connection)
        except DiskError as error:
            connection.abort(error.message)
        if connection.is_up:
            self.paths.came_up(path, connection.session.portal_group)
            for lun in self._luns.values():
                if path not in lun.registration.numbers:
                    self.enrol(lun, path)  # a key was set while this path was coming up
        elif self._connections.pop(path, None) is connection:
            self.paths.lost(path, connection.session.ended, boottime())
        self.changed()

    def _ended(self, path: int) -> None:
        """Handle the end of a path's session or connection attempt."""
        connection = self._connections.pop(path, None)
        if connection is None or self._is_closing:
            return
        self.paths.lost(path, connection.session.ended, boottime(), unanswered=True)
        self.changed()

    async def _settle(self, path: int, over: int) -> None:
        """End a failed path's session by reinstating it through another portal and logging out."""
        identity = replace(self._identity(path), wishes=Wishes())
        try:
            connection = await connected(self._portals[over], identity, self._settings.patience)
        except (SessionBroken, LoginRefused):
            return
        if connection.session.portal_group == self.paths.groups.get(path):
            self.paths.settled(path)
        await connection.leave()
        self.changed()

    # ---- discovery

    async def _look(self, path: int, connection: Connection) -> None:
        """List and identify the disks on a path."""
        try:
            numbers = read_luns(
                await self._asked(connection, 0, commands.REPORT_LUNS, commands.ANSWER_BYTES)
            )
        except BadResponse as error:
            raise MediumError(error.message) from None
        for number in numbers:
            if number >= 0:
                unit = await self._unit(connection, number)
                if unit is not None:
                    disk = DiskId(unit.naa)
                    if disk not in self._luns:
                        self._luns[disk] = IscsiLun(self, unit)
                    self._luns[disk].seen(path, number)

    async def _unit(self, connection: Connection, number: int) -> commands.Unit | None:
        inquiry = await self._asked(connection, number, commands.INQUIRE, 255)
        if not commands.is_disk(inquiry):
            return None
        try:
            ids = await self._asked(connection, number, commands.INQUIRE_IDS, 255)
            capacity = await self._asked(connection, number, commands.READ_CAPACITY, 32)
            try:
                limits = await self._asked(connection, number, commands.INQUIRE_LIMITS, 255)
            except MediumError:
                limits = b""  # the page is optional
            return commands.unit(inquiry, ids, limits, capacity)
        except MediumError:
            return None  # a failed unit must not hide the others

    async def _asked(self, connection: Connection, number: int, cdb: bytes, most: int) -> bytes:
        target = bytearray(most)
        found = None
        for _ in range(ASKED_REPEATS):
            task = Task(lun_field(number), cdb, memoryview(target))
            if not await connection.execute(task):
                raise SessionBroken(connection.session.ended)
            found = ending(task)
            if found.verdict is Verdict.FINE:
                return bytes(target[: task.got_bytes])
            if found.verdict is Verdict.FAILED:
                break
        raise MediumError(found.error.message if found and found.error else "no response")
