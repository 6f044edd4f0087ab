"""Disk witnesses on SAN LUNs, each over a dedicated session that works without a cluster.

The session uses one nexus per node and disk, whichever portal it goes through. A new login
therefore ends the previous session's commands at the target, and the node keeps its reservation.
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import TimeoutError as NotInTime
from typing import Any, TypeVar

import xxhash

from agent.storage.io.disk_loop import DiskLoop
from agent.storage.iscsi.errors import LoginRefused, SessionBroken
from agent.storage.iscsi.exchange import Exchange
from agent.storage.iscsi.io.connection import Connection, Portal, connect
from agent.storage.iscsi.io.single_session import SessionDisk, discover_disks
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.session_states import SessionTimeouts
from agent.witness import lun_db_copy
from agent.witness.db_copy_record import DatabaseCopy
from agent.witness.lun_register import WitnessRegister
from agent.witness.record import WitnessRecord
from protocol.disks import WITNESS_BYTES_MIN, DiskId
from protocol.errors import NotReady, PeerUnreachable
from protocol.io import timeouts
from protocol.names import Incarnation

SESSION_TIMEOUTS = SessionTimeouts(
    login_s=1.0, ping_interval_s=1.0, ping_timeout_s=1.0, command_s=3.0
)
CONNECT_TIMEOUT_S = 1.0
RECORD_TIMEOUT_S = 3.5
"""Timeout of a read or write. It is shorter than the agent's, so that the thread is freed first."""

COPY_TIMEOUT_S = 9.0
LOGOUT_TIMEOUT_S = 1.0
T = TypeVar("T")


class WitnessLun:
    """One incarnation's access to a witness disk, as both `WitnessStore` and `CopyStore`.

    The store methods are called from threads, and block for a bounded time.
    """

    def __init__(
        self,
        me: Incarnation,
        disk: DiskId,
        disk_loop: DiskLoop,
        portals: Sequence[Portal],
        account: Account,
    ) -> None:
        self.disk = disk
        self._me = me
        self._disk_loop = disk_loop
        self._portals = tuple(portals)
        self._account = account
        self._first_portal = 0
        """The portal that is tried first."""

        self._session: SessionDisk | None = None
        self._register: WitnessRegister | None = None
        self._login_lock = asyncio.Lock()
        self._record_lock = asyncio.Lock()
        self._copy_lock = asyncio.Lock()
        self._is_closed = False

    # ---- store methods

    def read(self) -> tuple[int, WitnessRecord | None]:
        return self._run_blocking(
            self._run_exchange(self._record_lock, lambda r: r.read()), RECORD_TIMEOUT_S
        )

    def write_if(self, version: int, record: WitnessRecord) -> bool:
        operation = self._run_exchange(self._record_lock, lambda r: r.write_if(version, record))
        return self._run_blocking(operation, RECORD_TIMEOUT_S)

    def keep(self, copy: DatabaseCopy) -> None:
        self._run_blocking(
            self._run_exchange(self._copy_lock, lambda r: lun_db_copy.keep(r, copy)), COPY_TIMEOUT_S
        )

    def newest(self) -> DatabaseCopy | None:
        return self._run_blocking(
            self._run_exchange(self._copy_lock, lun_db_copy.newest), COPY_TIMEOUT_S
        )

    def _run_blocking(self, work: Coroutine[Any, Any, T], timeout_s: float) -> T:
        try:
            waiter = asyncio.run_coroutine_threadsafe(
                self._with_timeout(work, timeout_s), self._disk_loop.loop
            )
        except RuntimeError:
            work.close()
            raise NotReady("this node is shutting down") from None
        try:
            return waiter.result(timeout_s + 0.2)
        except NotInTime:
            waiter.cancel()
            raise self._timeout_error(timeout_s) from None

    # ---- on the disk loop

    async def _with_timeout(self, work: Coroutine[Any, Any, T], timeout_s: float) -> T:
        """Run `work` with a timeout, and abort the session if it times out or is cancelled.

        None of its commands can then take effect later, because the target makes the next login
        wait for them to end.
        """
        try:
            async with timeouts.timeout(timeout_s):
                return await work
        except TimeoutError:
            self._abort_session("the disk witness timed out")
            raise self._timeout_error(timeout_s) from None
        except (SessionBroken, LoginRefused) as error:
            self._abort_session(error.message)
            raise PeerUnreachable(
                f"the disk witness {self.disk} is unreachable: {error.message}"
            ) from error
        except asyncio.CancelledError:
            self._abort_session("the disk witness operation was cancelled")
            raise

    def _timeout_error(self, timeout_s: float) -> PeerUnreachable:
        return PeerUnreachable(
            f"the disk witness {self.disk} did not respond within {timeout_s:g} s"
        )

    async def _run_exchange(
        self, lock: asyncio.Lock, make_exchange: Callable[[WitnessRegister], Exchange[T]]
    ) -> T:
        async with lock:
            session = await self._ensure_session()
            if self._register is None:
                self._register = WitnessRegister(self._me, session.block_bytes)
            return await session.run(make_exchange(self._register))

    async def _ensure_session(self) -> SessionDisk:
        async with self._login_lock:
            if self._is_closed:
                raise NotReady("this incarnation of the node has ended")
            session = self._session
            if session is None or not session.connection.is_up:
                session = self._session = await self._login()
            return session

    async def _login(self) -> SessionDisk:
        last_error: SessionBroken | LoginRefused | None = None
        for lock in range(len(self._portals)):
            number = (self._first_portal + lock) % len(self._portals)
            try:
                connection = await connect(
                    self._portals[number],
                    self._identity(),
                    SESSION_TIMEOUTS,
                    None,
                    CONNECT_TIMEOUT_S,
                )
            except (SessionBroken, LoginRefused) as error:
                last_error = error
                continue
            try:
                lun = await self._find_disk(connection)
            except BaseException:
                connection.abort("the witness disk was not found on this session")
                raise
            self._first_portal = number
            return lun
        raise last_error or SessionBroken("no portal is configured")

    def _identity(self) -> Identity:
        """Return a login identity that is constant for this node and disk.

        Each incarnation thereby replaces its predecessor's session and inherits its registration.
        """
        account = self._account
        seed = f"witness {account.initiator} {self.disk}".encode()
        isid = random_isid(xxhash.xxh64_digest(seed)[:5])
        return Identity(account.initiator, account.target, isid, account.credentials)

    async def _find_disk(self, connection: Connection) -> SessionDisk:
        """Find the disk by its id. This also clears the new session's unit attentions."""
        async with contextlib.aclosing(discover_disks(connection)) as disks:
            async for disk, unit in disks:
                if unit.naa != self.disk:
                    continue
                size_bytes = unit.capacity.blocks * unit.capacity.block_bytes
                if size_bytes < WITNESS_BYTES_MIN:
                    raise NotReady(
                        f"disk {self.disk} has {size_bytes} bytes, but a witness needs "
                        f"{WITNESS_BYTES_MIN}: use a larger LUN"
                    )
                return disk
        raise NotReady(f"the SAN does not present the witness disk {self.disk} to this node")

    def _abort_session(self, reason: str) -> None:
        session, self._session = self._session, None
        if session is not None:
            session.connection.abort(reason)
        self._first_portal += 1  # try another portal next

    async def close(self) -> None:
        """Log out. Nothing is sent to the disk afterwards."""
        self._is_closed = True
        session, self._session = self._session, None
        if session is not None:
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(LOGOUT_TIMEOUT_S):
                    await session.connection.logout()
            session.connection.abort("this incarnation of the node has ended")


class WitnessDisks:
    """Creates a `WitnessLun` per disk for the node's current incarnation."""

    def __init__(self, disk_loop: DiskLoop, portals: Sequence[Portal], account: Account) -> None:
        self._disk_loop = disk_loop
        self._portals = portals
        self._account = account
        self._me: Incarnation | None = None
        self._luns: dict[DiskId, WitnessLun] = {}

    def start(self, me: Incarnation) -> None:
        self._me = me

    def at(self, disk: DiskId) -> WitnessLun:
        """Return the disk's `WitnessLun`. Safe to call from several threads at once."""
        if self._me is None:
            raise NotReady("this node has no running incarnation that could use a disk witness")
        new = WitnessLun(self._me, disk, self._disk_loop, self._portals, self._account)
        return self._luns.setdefault(disk, new)

    async def stop(self) -> None:
        """Close all witness sessions of this incarnation. Call it on the disk loop."""
        self._me = None
        luns, self._luns = self._luns, {}
        for lun in luns.values():
            await lun.close()
