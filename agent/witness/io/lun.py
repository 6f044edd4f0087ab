"""Disk witnesses on LUNs of the SAN: for each a session of its own, which needs no cluster.

The session has one nexus for each node and disk, whatever the portal: so who logs in anew ends
what was under way before, at the target, and the node keeps what it holds.
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import TimeoutError as NotInTime
from typing import Any, TypeVar

import xxhash

from agent.storage.io.disk_loop import DiskLoop
from agent.storage.iscsi.errors import LoginRefused, SessionBroken
from agent.storage.iscsi.exchange import Talk
from agent.storage.iscsi.io.connection import Connection, Portal, connected
from agent.storage.iscsi.io.single_session import LoneDisk, disks_behind
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.session_states import Patience
from agent.witness import lun_db_copy
from agent.witness.db_copy_record import DatabaseCopy
from agent.witness.lun_register import WitnessRegister
from agent.witness.record import WitnessRecord
from protocol.disks import WITNESS_BYTES_MIN, DiskId
from protocol.errors import NotReady, PeerUnreachable
from protocol.names import Incarnation

PATIENCE = Patience(login_s=1.0, quiet_s=1.0, answer_s=1.0, command_s=3.0)
CONNECT_S = 1.0
RECORD_S = 3.5
"""For a look or a write: less than the agent waits for one, so that its thread comes back."""

COPY_S = 9.0
LEAVE_S = 1.0
T = TypeVar("T")


class WitnessLun:
    """One life's way to the witness on one disk: the port of its records, and of its copies. Its
    methods are called in threads, and end in time.
    """

    def __init__(
        self,
        me: Incarnation,
        disk: DiskId,
        thread: DiskLoop,
        portals: Sequence[Portal],
        account: Account,
    ) -> None:
        self.disk = disk
        self._me = me
        self._thread = thread
        self._portals = tuple(portals)
        self._account = account
        self._first = 0
        """The portal that is tried first."""

        self._session: LoneDisk | None = None
        self._register: WitnessRegister | None = None
        self._logging_in = asyncio.Lock()
        self._records = asyncio.Lock()
        self._copies = asyncio.Lock()
        self._is_over = False

    # ---- the ports

    def read(self) -> tuple[int, WitnessRecord | None]:
        return self._wait(self._talk(self._records, lambda r: r.read()), RECORD_S)

    def write_if(self, version: int, record: WitnessRecord) -> bool:
        talk = self._talk(self._records, lambda r: r.write_if(version, record))
        return self._wait(talk, RECORD_S)

    def keep(self, copy: DatabaseCopy) -> None:
        self._wait(self._talk(self._copies, lambda r: lun_db_copy.keep(r, copy)), COPY_S)

    def newest(self) -> DatabaseCopy | None:
        return self._wait(self._talk(self._copies, lun_db_copy.newest), COPY_S)

    def _wait(self, work: Coroutine[Any, Any, T], within_s: float) -> T:
        try:
            waiter = asyncio.run_coroutine_threadsafe(
                self._in_time(work, within_s), self._thread.loop
            )
        except RuntimeError:
            work.close()
            raise NotReady("this node is ending") from None
        try:
            return waiter.result(within_s + 0.2)
        except NotInTime:
            waiter.cancel()
            raise self._hangs(within_s) from None

    # ---- on the disk loop

    async def _in_time(self, work: Coroutine[Any, Any, T], within_s: float) -> T:
        """Whatever does not end well ends the session, so that nothing of it is done later: the
        next login waits at the target for the end of what was sent.
        """
        try:
            async with asyncio.timeout(within_s):
                return await work
        except TimeoutError:
            self._cut("the disk witness did not answer in time")
            raise self._hangs(within_s) from None
        except (SessionBroken, LoginRefused) as error:
            self._cut(error.message)
            raise PeerUnreachable(
                f"the disk witness {self.disk} is not reached: {error.message}"
            ) from error
        except asyncio.CancelledError:
            self._cut("nobody waits for the disk witness any more")
            raise

    def _hangs(self, within_s: float) -> PeerUnreachable:
        return PeerUnreachable(f"the disk witness {self.disk} did not answer for {within_s:g} s")

    async def _talk(self, turn: asyncio.Lock, begin: Callable[[WitnessRegister], Talk[T]]) -> T:
        async with turn:
            session = await self._reached()
            if self._register is None:
                self._register = WitnessRegister(self._me, session.block_bytes)
            return await session.carry_out(begin(self._register))

    async def _reached(self) -> LoneDisk:
        async with self._logging_in:
            if self._is_over:
                raise NotReady("this life of the node is over")
            session = self._session
            if session is None or not session.connection.is_up:
                session = self._session = await self._login()
            return session

    async def _login(self) -> LoneDisk:
        why: SessionBroken | LoginRefused | None = None
        for turn in range(len(self._portals)):
            number = (self._first + turn) % len(self._portals)
            try:
                connection = await connected(
                    self._portals[number], self._identity(), PATIENCE, None, CONNECT_S
                )
            except (SessionBroken, LoginRefused) as error:
                why = error
                continue
            try:
                found = await self._found(connection)
            except BaseException:
                connection.abort("the witness was not found over this session")
                raise
            self._first = number
            return found
        raise why or SessionBroken("no portal is known")

    def _identity(self) -> Identity:
        """Always the same for one node and disk, so that each life ends the sessions of the one
        before, and has its registration.
        """
        account = self._account
        words = f"witness {account.initiator} {self.disk}".encode()
        isid = random_isid(xxhash.xxh64_digest(words)[:5])
        return Identity(account.initiator, account.target, isid, account.credentials)

    async def _found(self, connection: Connection) -> LoneDisk:
        """The disk by its id. What it has to tell a new session is heard here."""
        async with contextlib.aclosing(disks_behind(connection)) as found:
            async for disk, unit in found:
                if unit.naa != self.disk:
                    continue
                size_bytes = unit.capacity.blocks * unit.capacity.block_bytes
                if size_bytes < WITNESS_BYTES_MIN:
                    raise NotReady(
                        f"disk {self.disk} has {size_bytes} bytes, and a witness needs"
                        f" {WITNESS_BYTES_MIN}: take a larger LUN"
                    )
                return disk
        raise NotReady(f"the SAN shows this node no disk {self.disk}, where the witness is to lie")

    def _cut(self, reason: str) -> None:
        session, self._session = self._session, None
        if session is not None:
            session.connection.abort(reason)
        self._first += 1  # another portal may answer

    async def end(self) -> None:
        """Nothing of it goes to the disk afterwards."""
        self._is_over = True
        session, self._session = self._session, None
        if session is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LEAVE_S):
                    await session.connection.leave()
            session.connection.abort("the life of the node is over")


class WitnessDisks:
    """Makes the ways to witnesses for the node's present life."""

    def __init__(self, thread: DiskLoop, portals: Sequence[Portal], account: Account) -> None:
        self._thread = thread
        self._portals = portals
        self._account = account
        self._me: Incarnation | None = None
        self._luns: dict[DiskId, WitnessLun] = {}

    def begin(self, me: Incarnation) -> None:
        self._me = me

    def at(self, disk: DiskId) -> WitnessLun:
        """Called in threads; two of them may ask for one disk at once."""
        if self._me is None:
            raise NotReady("this node has no life that could use a disk witness")
        new = WitnessLun(self._me, disk, self._thread, self._portals, self._account)
        return self._luns.setdefault(disk, new)

    async def end(self) -> None:
        """On the disk loop: this life uses no witness any more."""
        self._me = None
        luns, self._luns = self._luns, {}
        for lun in luns.values():
            await lun.end()
