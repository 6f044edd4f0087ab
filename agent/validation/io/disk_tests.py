"""Runs validation's disk tests over a dedicated iSCSI session.

Keys that a validation registered are removed if it is abandoned, after all its writes have ended.
An unanswered write ends with its session: the target admits the same initiator again only once the
previous session has no commands in flight.
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

import xxhash

from agent.io.clock import boottime
from agent.storage.errors import DiskError
from agent.storage.events import SeenDisk
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.iscsi.exchange import Ask
from agent.storage.iscsi.io.connection import Connection, Portal, connected
from agent.storage.iscsi.io.single_session import LoneDisk, disks_behind
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.session_states import Patience
from agent.validation import disk_tests
from protocol.disks import DiskId, validation_key
from protocol.messages.validations import Deed, DiskLook, DiskSaid, Listing, Topic, Trial, Tried
from protocol.names import NodeName

PATIENCE = Patience(login_s=2.0, quiet_s=2.0, answer_s=2.0, command_s=5.0)
WITHIN_S = 8.0
IDLE_S = 20.0
"""A validation's keys are removed after it has been idle for this long."""

UNSEEN = "The disk is not visible through any portal."

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Disk:
    lone: LoneDisk
    blocks: int


class TrialDisks:
    """Tests the target's disks over one session to the first portal that responds."""

    def __init__(self, thread: DiskLoop, portals: Sequence[Portal], account: Account) -> None:
        self._thread = thread
        self._portals = tuple(portals)
        self._account = account
        self._connection: Connection | None = None
        self._disks: dict[DiskId, _Disk] = {}
        self._entered: set[DiskId] = set()
        self._turn = asyncio.Lock()
        self._turns = 0
        self._leaving: asyncio.Task[None] | None = None

    # ---- on the agent's loop

    async def look(self, seen: Sequence[SeenDisk]) -> tuple[DiskLook, ...]:
        return await self._thread.run(self._in_turn(lambda: self._look(seen)))

    async def carry_out(self, node: NodeName, wanted: Sequence[Trial]) -> tuple[Tried, ...]:
        return await self._thread.run(self._in_turn(lambda: self._carry_out(node, wanted)))

    def listing(self) -> Listing:
        """List the initiator and its portals."""
        portals = [
            (f"{one.host}:{one.port}", f"from {one.local_host or 'any address'}")
            for one in self._portals
        ]
        who = (self._account.initiator, f"initiator of {self._account.target}")
        return Listing(Topic.ISCSI, (who, *portals))

    # ---- on the disk loop

    async def _in_turn(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        async with self._turn:
            self._turns += 1
            try:
                return await work()
            finally:
                wait_s = IDLE_S if self._entered else 0.0
                asyncio.get_running_loop().call_later(wait_s, self._left_alone, self._turns)

    async def _look(self, seen: Sequence[SeenDisk]) -> tuple[DiskLook, ...]:
        why = await self._reached()
        return tuple([await self._looked(disk, why) for disk in seen])

    async def _looked(self, seen: SeenDisk, why: str) -> DiskLook:
        found, keys, serial = self._disks.get(seen.disk), 0, ""
        if found is not None:
            try:
                async with asyncio.timeout(WITHIN_S):
                    serial = await found.lone.carry_out(disk_tests.serial())
                    known = await found.lone.carry_out(disk_tests.keys())
                keys = sum(not disk_tests.is_of_validation(key) for key in known)
            except (DiskError, TimeoutError) as error:
                why = _sentence(error)
        return DiskLook(
            seen.disk,
            seen.product,
            serial,
            seen.size_bytes,
            seen.block_bytes,
            seen.paths,
            seen.paths_up,
            seen.content,
            keys,
            why or ("" if found is not None else UNSEEN),
        )

    async def _carry_out(self, node: NodeName, wanted: Sequence[Trial]) -> tuple[Tried, ...]:
        why = await self._reached()
        return tuple(await asyncio.gather(*(self._try(node, one, why) for one in wanted)))

    async def _try(self, node: NodeName, wanted: Trial, why: str) -> Tried:
        disk, deed = wanted.disk, wanted.deed
        found = self._disks.get(disk)
        if found is None:
            return _failed(wanted, why or UNSEEN)
        took: dict[bool, float] = {True: 0.0, False: 0.0}

        def note(ask: Ask, seconds: float) -> None:
            took[bool(ask.out)] = max(took[bool(ask.out)], seconds)

        if deed is Deed.LEAVE:
            self._entered.discard(disk)
        else:
            self._entered.add(disk)
        keys = (_key(node), _key(wanted.victim))
        talk = disk_tests.deed(deed, *keys, found.lone.block_bytes, found.blocks)
        begun_s = boottime()
        try:
            async with asyncio.timeout(WITHIN_S):
                end = await found.lone.carry_out(talk, note)
        except (DiskError, TimeoutError) as error:
            if isinstance(error, TimeoutError) and self._connection is not None:
                self._connection.abort("a validation disk operation timed out")
            return _failed(wanted, _sentence(error))
        figures = (boottime() - begun_s, took[False], took[True])
        return Tried(disk, deed, end.said, *figures, end.digest)

    async def _reached(self) -> str:
        """Log in if necessary. Return the reason for a failure, or an empty string."""
        if self._connection is not None and self._connection.is_up:
            return ""
        why = "No portal is configured."
        for portal in self._portals:
            try:
                async with asyncio.timeout(WITHIN_S):
                    connection = await connected(portal, self._identity(), PATIENCE)
                    self._connection = connection
                    self._disks = {
                        DiskId(unit.naa): _Disk(disk, unit.capacity.blocks)
                        async for disk, unit in disks_behind(connection)
                    }
                return ""
            except (DiskError, TimeoutError) as error:
                why = _sentence(error)
        return why

    def _identity(self) -> Identity:
        """Return an identity that is constant per node, so that a login ends any stale session."""
        account = self._account
        isid = random_isid(xxhash.xxh64_digest(f"validation {account.initiator}".encode())[:5])
        return Identity(account.initiator, account.target, isid, account.credentials)

    # ---- cleanup

    def _left_alone(self, turns: int) -> None:
        """Start the cleanup, unless another request has run since."""
        if turns == self._turns:
            self._leaving = asyncio.get_running_loop().create_task(self.end(turns))

    async def end(self, turns: int | None = None) -> None:
        """Unregister this node's validation keys (best effort) and log out, on the disk loop."""
        async with self._turn:
            connection = self._connection
            if connection is None or turns not in (None, self._turns):
                return
            self._connection = None
            with contextlib.suppress(DiskError, TimeoutError):
                async with asyncio.timeout(PATIENCE.answer_s):
                    for disk in sorted(self._entered & self._disks.keys()):
                        await self._disks[disk].lone.carry_out(
                            disk_tests.deed(Deed.LEAVE, 0, 0, 0, 0)
                        )
                    await connection.leave()
            self._entered.clear()
            connection.abort("the validation has ended")


def _key(node: NodeName | None) -> int:
    return 0 if node is None else int.from_bytes(validation_key(node), "big")


def _failed(wanted: Trial, reason: str) -> Tried:
    return Tried(wanted.disk, wanted.deed, DiskSaid.FAILED, reason=reason)


def _sentence(error: Exception) -> str:
    said = error.message if isinstance(error, DiskError) else f"no response within {WITHIN_S:g} s"
    return f"{said[:1].upper()}{said[1:]}."
