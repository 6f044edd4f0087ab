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
from agent.storage.iscsi.exchange import Command
from agent.storage.iscsi.io.connection import Connection, Portal, connect
from agent.storage.iscsi.io.single_session import SessionDisk, discover_disks
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity, random_isid
from agent.storage.iscsi.session_states import SessionTimeouts
from agent.validation import disk_tests
from protocol.disks import DiskContent, DiskId, validation_key
from protocol.io import timeouts
from protocol.messages.validations import (
    DiskInventory,
    DiskTest,
    DiskTestOp,
    DiskTestOutcome,
    DiskTestResult,
    InventorySection,
    Topic,
)
from protocol.names import NodeName

SESSION_TIMEOUTS = SessionTimeouts(
    login_s=2.0, ping_interval_s=2.0, ping_timeout_s=2.0, command_s=5.0
)
OPERATION_TIMEOUT_S = 8.0
IDLE_TIMEOUT_S = 20.0
"""A validation's keys are removed after it has been idle for this long."""

NOT_VISIBLE = "The disk is not visible through any portal."

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Disk:
    session: SessionDisk
    blocks: int


class DiskTester:
    """Tests the target's disks over one session to the first portal that responds."""

    def __init__(self, disk_loop: DiskLoop, portals: Sequence[Portal], account: Account) -> None:
        self._disk_loop = disk_loop
        self._portals = tuple(portals)
        self._account = account
        self._connection: Connection | None = None
        self._disks: dict[DiskId, _Disk] = {}
        self._registered: set[DiskId] = set()
        self._lock = asyncio.Lock()
        self._request_count = 0
        self._cleanup_task: asyncio.Task[None] | None = None

    # ---- on the agent's loop

    async def inspect(self, seen: Sequence[SeenDisk]) -> tuple[DiskInventory, ...]:
        return await self._disk_loop.run(self._run_exclusive(lambda: self._inspect_all(seen)))

    async def run_tests(
        self, node: NodeName, requested: Sequence[DiskTest]
    ) -> tuple[DiskTestResult, ...]:
        return await self._disk_loop.run(
            self._run_exclusive(lambda: self._run_tests(node, requested))
        )

    def listing(self) -> InventorySection:
        """List the initiator and its portals."""
        portals = [
            (f"{item.host}:{item.port}", f"from {item.local_host or 'any address'}")
            for item in self._portals
        ]
        initiator = (self._account.initiator, f"initiator of {self._account.target}")
        return InventorySection(Topic.ISCSI, (initiator, *portals))

    # ---- on the disk loop

    async def _run_exclusive(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        async with self._lock:
            self._request_count += 1
            try:
                return await work()
            finally:
                wait_s = IDLE_TIMEOUT_S if self._registered else 0.0
                asyncio.get_running_loop().call_later(wait_s, self._on_idle, self._request_count)

    async def _inspect_all(self, seen: Sequence[SeenDisk]) -> tuple[DiskInventory, ...]:
        reason = await self._ensure_session()
        return tuple([await self._inspect_disk(disk, reason) for disk in seen])

    async def _inspect_disk(self, seen: SeenDisk, reason: str) -> DiskInventory:
        lun, keys, serial = self._disks.get(seen.disk), 0, ""
        # `seen` dates from when this node found or acquired the disk, so read it again.
        content = DiskContent.UNKNOWN
        if lun is not None:
            try:
                async with timeouts.timeout(OPERATION_TIMEOUT_S):
                    serial = await lun.session.run(disk_tests.read_serial())
                    known = await lun.session.run(disk_tests.read_keys())
                    content = await lun.session.run(
                        disk_tests.read_content(lun.session.block_bytes, lun.blocks)
                    )
                keys = sum(not disk_tests.is_validation_key(key) for key in known)
            except (DiskError, TimeoutError) as error:
                reason = _error_message(error)
        if content is DiskContent.UNKNOWN and seen.content is not DiskContent.BLANK:
            content = seen.content
        return DiskInventory(
            seen.disk,
            seen.product,
            serial,
            seen.size_bytes,
            seen.block_bytes,
            seen.paths,
            seen.paths_up,
            content,
            keys,
            reason or ("" if lun is not None else NOT_VISIBLE),
        )

    async def _run_tests(
        self, node: NodeName, requested: Sequence[DiskTest]
    ) -> tuple[DiskTestResult, ...]:
        reason = await self._ensure_session()
        return tuple(
            await asyncio.gather(*(self._run_test(node, item, reason) for item in requested))
        )

    async def _run_test(self, node: NodeName, requested: DiskTest, reason: str) -> DiskTestResult:
        disk, operation = requested.disk, requested.operation
        lun = self._disks.get(disk)
        if lun is None:
            return _failed_result(requested, reason or NOT_VISIBLE)
        slowest: dict[bool, float] = {True: 0.0, False: 0.0}

        def record_timing(command: Command, seconds: float) -> None:
            slowest[bool(command.out)] = max(slowest[bool(command.out)], seconds)

        if operation in (DiskTestOp.LEAVE, DiskTestOp.CLEAR):
            self._registered.discard(disk)
        else:
            self._registered.add(disk)
        exchange = disk_tests.build_exchange(
            operation=operation,
            key=_key(node),
            victim=_key(requested.victim),
            block_bytes=lun.session.block_bytes,
            blocks=lun.blocks,
        )
        started_s = boottime()
        try:
            async with timeouts.timeout(OPERATION_TIMEOUT_S):
                result = await lun.session.run(exchange, record_timing)
        except (DiskError, TimeoutError) as error:
            if isinstance(error, TimeoutError) and self._connection is not None:
                self._connection.abort("a validation disk operation timed out")
            return _failed_result(requested, _error_message(error))
        return DiskTestResult(
            disk=disk,
            operation=operation,
            outcome=result.status,
            seconds=boottime() - started_s,
            read_s=slowest[False],
            write_s=slowest[True],
            digest=result.digest,
        )

    async def _ensure_session(self) -> str:
        """Log in if necessary. Return the reason for a failure, or an empty string."""
        if self._connection is not None and self._connection.is_up:
            return ""
        reason = "No portal is configured."
        for portal in self._portals:
            try:
                async with timeouts.timeout(OPERATION_TIMEOUT_S):
                    connection = await connect(portal, self._identity(), SESSION_TIMEOUTS)
                    self._connection = connection
                    self._disks = {
                        DiskId(unit.naa): _Disk(disk, unit.capacity.blocks)
                        async for disk, unit in discover_disks(connection)
                    }
                return ""
            except (DiskError, TimeoutError) as error:
                reason = _error_message(error)
        return reason

    def _identity(self) -> Identity:
        """Return an identity that is constant per node, so that a login ends any stale session."""
        account = self._account
        isid = random_isid(xxhash.xxh64_digest(f"validation {account.initiator}".encode())[:5])
        return Identity(account.initiator, account.target, isid, account.credentials)

    # ---- cleanup

    def _on_idle(self, request_count: int) -> None:
        """Start the cleanup, unless another request has run since."""
        if request_count == self._request_count:
            self._cleanup_task = asyncio.get_running_loop().create_task(self.close(request_count))

    async def close(self, request_count: int | None = None) -> None:
        """Unregister this node's validation keys (best effort) and log out, on the disk loop."""
        async with self._lock:
            connection = self._connection
            if connection is None or request_count not in (None, self._request_count):
                return
            self._connection = None
            with contextlib.suppress(DiskError, TimeoutError):
                async with timeouts.timeout(SESSION_TIMEOUTS.ping_timeout_s):
                    for disk in sorted(self._registered & self._disks.keys()):
                        await self._disks[disk].session.run(
                            disk_tests.build_exchange(DiskTestOp.LEAVE, 0, 0, 0, 0)
                        )
                    await connection.logout()
            self._registered.clear()
            connection.abort("the validation has ended")


def _key(node: NodeName | None) -> int:
    return 0 if node is None else int.from_bytes(validation_key(node), "big")


def _failed_result(requested: DiskTest, reason: str) -> DiskTestResult:
    return DiskTestResult(
        requested.disk, requested.operation, DiskTestOutcome.FAILED, reason=reason
    )


def _error_message(error: Exception) -> str:
    message = (
        error.message
        if isinstance(error, DiskError)
        else f"no response within {OPERATION_TIMEOUT_S:g} s"
    )
    return f"{message[:1].upper()}{message[1:]}."
