"""One multipath disk: reads, writes and reservations, retried where that is safe."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from agent.storage.errors import Conflict, DiskError, MediumError, NoSpace, OutOfRange, PathLost
from agent.storage.io.concurrency import complete_all
from agent.storage.iscsi import commands
from agent.storage.iscsi.io.connection import Connection
from agent.storage.iscsi.registration import PathRegistration, Registration, Step
from agent.storage.iscsi.tasks import (
    EMPTY_BUFFER,
    Completion,
    Task,
    Verdict,
    as_byte_view,
    coalesce_buffers,
    interpret_status,
)
from protocol.disks import KEY_BYTES, NO_KEY, DiskId, RegistrationKey
from protocol.iscsi.digests import Buffer
from protocol.iscsi.names import lun_field
from protocol.scsi.errors import BadResponse
from protocol.scsi.persistent import Keys, Reservation

if TYPE_CHECKING:
    from agent.storage.iscsi.io.targets import IscsiLuns

ATTEMPTS_MAX = 50
BUSY_BACKOFF_FIRST_S, BUSY_BACKOFF_MAX_S = 0.01, 0.5
TRANSFER_BYTES_MAX = 4 << 20
"""Longer transfers are split into several commands. The commands of a read run concurrently."""

ZERO_PIECE_BYTES = 256 << 10
"""The zeros in flight to a target without WRITE SAME. Guests' requests wait behind them."""


class Unanswered(Exception):
    """The session ended before the command completed."""

    def __init__(self, path: int) -> None:
        self.path = path


class IscsiLun:
    """The iSCSI implementation of `agent.storage.iscsi.io.lun.Lun`."""

    def __init__(self, pool: "IscsiLuns", unit: commands.Unit) -> None:
        self.disk = DiskId(unit.naa)
        self.product = unit.product
        self.block_bytes = unit.capacity.block_bytes
        self.blocks = unit.capacity.blocks
        self.reason = ""
        self.registration = Registration()
        self._pool = pool
        self._transfer_blocks_max = TRANSFER_BYTES_MAX // self.block_bytes
        if unit.transfer_blocks_max:
            self._transfer_blocks_max = min(self._transfer_blocks_max, unit.transfer_blocks_max)
        self._write_same_blocks_max = TRANSFER_BYTES_MAX // self.block_bytes
        if unit.write_same_blocks_max:
            self._write_same_blocks_max = min(
                self._write_same_blocks_max, unit.write_same_blocks_max
            )
        self.offloads_zeroing = True
        self.discard_blocks_max = unit.unmap_blocks_max if unit.capacity.thin else 0
        self._lun_fields: dict[int, int] = {}
        """The encoded LUN field for each path on which the disk was discovered."""

        self._known_paths: tuple[int, ...] = ()
        self._is_stopped = False
        self._stop_count = 0
        """Incremented by `stop_using`. Commands started earlier fail, even if a new key follows."""

        self._in_flight: dict[Task, int] = {}
        self._register_lock = asyncio.Lock()

    # ---- state

    @property
    def paths(self) -> int:
        return len(self._lun_fields)

    @property
    def paths_up(self) -> int:
        return len(self._up_paths())

    @property
    def key(self) -> RegistrationKey:
        registration = self.registration
        if (
            registration.key
            and not registration.lost_reason
            and registration.covers(self._up_paths())
        ):
            return _key_from_int(registration.key)
        return NO_KEY

    @property
    def registrations(self) -> int:
        return self.registration.count

    @property
    def is_usable(self) -> bool:
        return any(self.registration.may_write(path) for path in self._up_paths())

    def use(self, key: RegistrationKey) -> None:
        if self.registration.use(int.from_bytes(key, "big")):
            self._is_stopped = False
            for path in self._up_paths():
                self._pool.start_registration(self, path)

    def stop_using(self) -> None:
        self.registration.give_up_key()
        self._is_stopped = True
        self._stop_count += 1
        # The callers get their buffers back, so the sessions must stop sending from them.
        for path in set(self._in_flight.values()):
            self._pool.abort_path(path, "this node stopped using the disk")
        self._pool.notify_change()

    def admit(self, registrations: int) -> None:
        self.registration.admit(registrations)
        self._pool.notify_change()

    # ---- reads and writes

    async def read_into(self, lba: int, target: memoryview) -> None:
        view = as_byte_view(target)
        blocks = self._check_range(lba, len(view))
        if blocks <= self._transfer_blocks_max:
            await self._read(lba, blocks, view)
            return
        size = self.block_bytes
        await complete_all(
            self._read(lba + at, count, view[at * size : (at + count) * size])
            for at, count in _split(blocks, self._transfer_blocks_max)
        )

    async def write(
        self, lba: int, buffers: Sequence[bytes | memoryview], fua: bool = False
    ) -> None:
        write_buffers = coalesce_buffers(buffers)
        blocks = self._check_range(lba, sum(map(len, write_buffers)))
        if blocks <= self._transfer_blocks_max:
            await self._write(lba, blocks, write_buffers, fua)
            return
        size = self.block_bytes
        whole = Task(0, b"", EMPTY_BUFFER, write_buffers)
        for at, count in _split(blocks, self._transfer_blocks_max):
            segments = whole.segments(at * size, count * size, count * size)
            await self._write(lba + at, count, tuple(piece for _, piece in segments), fua)

    async def write_zeros(self, lba: int, blocks: int) -> None:
        self._check_range(lba, blocks * self.block_bytes)
        stop_count = self._stop_count

        async def write_same(at: int, count: int) -> None:
            self._check_same_key(stop_count)
            zeros = memoryview(bytes(self.block_bytes))
            cdb = commands.write_same_cdb(lba + at, count)
            await self._transfer(cdb, EMPTY_BUFFER, (zeros,), writes=True)

        if self.offloads_zeroing:
            try:
                parts = _split(blocks, self._write_same_blocks_max)
                await complete_all(write_same(at, count) for at, count in parts)
                return
            except NoSpace:
                raise
            except MediumError:
                pass  # targets refuse it with various codes; a bad disk fails the writes too
        for at, count in _split(blocks, ZERO_PIECE_BYTES // self.block_bytes):
            self._check_same_key(stop_count)
            await self.write(lba + at, [bytes(count * self.block_bytes)])
        self.offloads_zeroing = False

    async def discard(self, lba: int, blocks: int) -> None:
        self._check_range(lba, blocks * self.block_bytes)
        cdb, ranges = commands.unmap(lba, blocks)
        await self._transfer(cdb, EMPTY_BUFFER, (memoryview(ranges),), writes=True)

    async def flush(self) -> None:
        await self._transfer(commands.SYNCHRONIZE, EMPTY_BUFFER, (), writes=True)

    async def _read(self, lba: int, blocks: int, view: memoryview) -> None:
        await self._transfer(commands.read_cdb(lba, blocks), view, (), writes=False)

    async def _write(
        self, lba: int, blocks: int, write_buffers: tuple[memoryview, ...], fua: bool
    ) -> None:
        await self._transfer(
            commands.write_cdb(lba, blocks, fua), EMPTY_BUFFER, write_buffers, writes=True
        )

    def _check_range(self, lba: int, length: int) -> int:
        blocks, rest = divmod(length, self.block_bytes)
        if rest or not blocks or lba < 0 or lba + blocks > self.blocks:
            raise OutOfRange(
                f"{length} bytes at block {lba} are not whole {self.block_bytes}-byte blocks "
                f"within the disk's {self.blocks} blocks"
            )
        return blocks

    async def _transfer(
        self, cdb: bytes, target: memoryview, write_buffers: tuple[memoryview, ...], writes: bool
    ) -> None:
        """Run a data command, retrying on any usable path until its outcome is known."""
        stop_count = self._stop_count
        for attempt in range(ATTEMPTS_MAX):
            self._check_same_key(stop_count)
            path = self._choose_path(writes)
            if path is None:
                path = await self._pool.wait_for_path(
                    lambda: self._choose_path(writes), self._no_path_reason
                )
                if stop_count != self._stop_count:
                    continue
            task = Task(self._lun_fields[path], cdb, target, write_buffers)
            try:
                result = await self._execute(path, task)
            except Unanswered:
                if writes:
                    await self._pool.wait_settled(path, lambda: stop_count != self._stop_count)
                continue
            if result.verdict is Verdict.FINE:
                if task.received_bytes != len(target):
                    raise MediumError(
                        f"received {task.received_bytes} bytes, expected {len(target)}"
                    )
                return
            if result.is_unit_attention and path not in self.registration.numbers:
                # it concerns a former key: this path is not yet registered with the current one
                continue
            self._raise_unless_retryable(result)
            if result.verdict is Verdict.LATER:
                await asyncio.sleep(
                    min(BUSY_BACKOFF_MAX_S, BUSY_BACKOFF_FIRST_S * 2 ** min(attempt, 8))
                )
        raise PathLost(f"a command did not succeed in {ATTEMPTS_MAX} attempts")

    def _check_same_key(self, stop_count: int) -> None:
        if stop_count != self._stop_count:
            raise PathLost("the key was given up while the command was in flight")

    def _raise_unless_retryable(self, result: Completion) -> None:
        if result.verdict is Verdict.PREEMPTED:
            assert result.error is not None
            self._lose(result.error.message)
            raise result.error
        if result.verdict is Verdict.FAILED:
            assert result.error is not None
            raise result.error

    def _choose_path(self, writes: bool) -> int | None:
        """Return a usable path, or None if one may still come up. Raise if none can."""
        registration = self.registration
        if registration.lost_reason:
            raise Conflict(registration.lost_reason)
        if self._is_stopped:
            raise PathLost("this node stopped using the disk")
        if not writes:
            return self._pool.paths.for_read(self._known_paths)
        if self._pool.unguarded and not registration.key:
            return self._pool.paths.for_write(self._lun_fields)
        return self._pool.paths.for_write(
            [path for path in self._known_paths if registration.may_write(path)]
        )

    def _no_path_reason(self) -> str:
        if self.paths_up:
            return "no path to the disk is registered and admitted"
        return f"no path to the disk is up: {self._pool.down_reason}"

    async def _execute(self, path: int, task: Task) -> Completion:
        """Send the command once on this path. Raises `Unanswered`."""
        connection = self._pool.connection(path)
        if connection is None:
            raise Unanswered(path)
        self._in_flight[task] = path
        try:
            answered = await connection.execute(task)
        except asyncio.CancelledError:
            # The caller gets its buffers back, so the session must stop using them.
            if task.waiter.cancelled():
                connection.abort("a command was cancelled")
            raise
        finally:
            del self._in_flight[task]
        if not answered:
            raise Unanswered(path)
        return interpret_status(task)

    # ---- reservations

    async def keys(self) -> tuple[RegistrationKey, ...]:
        path = await self._pool.wait_for_path(
            lambda: self._choose_path(False), self._no_path_reason
        )
        return tuple(_key_from_int(number) for number in await self._read_keys(path))

    async def holder(self) -> RegistrationKey | None:
        path = await self._pool.wait_for_path(
            lambda: self._choose_path(False), self._no_path_reason
        )
        data = await self._query(path, commands.READ_RESERVATION, 255)
        try:
            result = Reservation.read(data)
        except BadResponse as error:
            raise MediumError(error.message) from None
        return None if result.kind is None else _key_from_int(result.key)

    async def reserve(self) -> None:
        await self._reserve_out(commands.reserve(self.registration.key))

    async def preempt(self, key: RegistrationKey, abort: bool) -> None:
        if key not in await self.keys():
            return
        victim = int.from_bytes(key, "big")
        await self._reserve_out(commands.preempt(self.registration.key, victim, abort), key)

    async def clear(self) -> None:
        await self._reserve_out(commands.clear(self.registration.key))
        self.registration.give_up_key()
        self._pool.notify_change()

    async def _reserve_out(
        self, request: tuple[bytes, bytes], victim: RegistrationKey | None = None
    ) -> None:
        """Run an idempotent PERSISTENT RESERVE OUT with this node's key.

        A conflict means that the key is gone, that `victim` is already gone, or that another node
        holds the reservation.
        """
        registered = self.registration.numbers

        def choose() -> int | None:
            self._choose_path(False)
            return self._pool.paths.for_write(registered)

        for _ in range(ATTEMPTS_MAX):
            path = await self._pool.wait_for_path(choose, self._no_path_reason)
            try:
                result = await self._command(path, request[0], b"", request[1])
            except Unanswered:
                continue
            if result.verdict is Verdict.FINE:
                return
            if result.verdict is not Verdict.PREEMPTED:
                raise result.error or MediumError("the reservation was refused")
            keys = await self.keys()
            own_key = _key_from_int(self.registration.key)
            if own_key not in keys:
                self._lose("the node's key is no longer registered with the disk")
                raise Conflict(self.registration.lost_reason)
            if victim is not None and victim not in keys:
                return
            if victim is None:
                raise MediumError("another initiator holds the disk's reservation")
        raise PathLost("a reservation command did not complete despite retries")

    async def _read_keys(self, path: int) -> tuple[int, ...]:
        data = await self._query(path, commands.READ_KEYS, commands.KEYS_BYTES)
        try:
            return Keys.read(data).keys
        except BadResponse as error:
            raise MediumError(error.message) from None

    async def _query(self, path: int, cdb: bytes, limit: int) -> bytes:
        target = bytearray(limit)
        try:
            task, result = await self._execute_with_retry(path, cdb, target, b"")
        except Unanswered:
            raise PathLost("the session ended before the disk responded") from None
        if result.verdict is not Verdict.FINE:
            raise result.error or MediumError("the disk did not answer the query")
        return bytes(target[: task.received_bytes])

    async def _command(self, path: int, cdb: bytes, target: Buffer, out: Buffer) -> Completion:
        return (await self._execute_with_retry(path, cdb, target, out))[1]

    async def _execute_with_retry(
        self, path: int, cdb: bytes, target: Buffer, out: Buffer
    ) -> tuple[Task, Completion]:
        """Run one command on this path, retrying after unit attentions and busy responses."""
        for _ in range(ATTEMPTS_MAX):
            write_buffers = coalesce_buffers([out]) if len(out) else ()
            task = Task(self._lun_fields[path], cdb, memoryview(target), write_buffers)
            result = await self._execute(path, task)
            if result.verdict is Verdict.LATER:
                await asyncio.sleep(BUSY_BACKOFF_FIRST_S)
            elif result.verdict is not Verdict.AGAIN and not result.is_unit_attention:
                break
        return task, result

    # ---- paths

    def _up_paths(self) -> tuple[int, ...]:
        up = self._pool.paths.up
        return tuple(path for path in self._lun_fields if path in up)

    def add_path(self, path: int, lun: int) -> None:
        """Record that the disk was discovered as `lun` on this path."""
        self._lun_fields[path] = lun_field(lun)
        self._known_paths = tuple(sorted(self._lun_fields))

    async def register_path(self, path: int, connection: Connection) -> None:
        """Register this path, and detect whether the key has been preempted."""
        async with self._register_lock:
            registration = self.registration
            if not registration.key or registration.lost_reason:
                return
            path_registration = PathRegistration(registration, path)
            try:
                while not path_registration.is_finished and connection.is_up:
                    await self._run_registration_step(path, path_registration)
            except (Unanswered, DiskError) as error:
                if isinstance(error, DiskError):
                    self.reason = error.message
                return
            if path_registration.step is Step.LOST and registration.key == path_registration.key:
                self._lose(path_registration.reason)
            self.reason = registration.lost_reason
            self._pool.notify_change()

    async def _run_registration_step(self, path: int, path_registration: PathRegistration) -> None:
        match path_registration.step:
            case Step.COLLECT:
                task = Task(self._lun_fields[path], commands.TEST_UNIT_READY)
                path_registration.on_result((await self._execute(path, task)).verdict)
            case Step.READ_KEYS:
                path_registration.on_result(Verdict.FINE, await self._read_keys(path))
            case _:
                cdb, data = commands.register(
                    present=path_registration.replaced_key,
                    key=path_registration.key,
                    persists=await self._can_persist(path),
                )
                result = await self._command(path, cdb, b"", data)
                if result.error is not None and result.verdict is not Verdict.PREEMPTED:
                    raise result.error
                path_registration.on_result(result.verdict)

    async def _can_persist(self, path: int) -> bool:
        try:
            data = await self._query(path, commands.READ_CAPABILITIES, 255)
        except MediumError:
            return False  # REPORT CAPABILITIES is not supported
        return commands.can_persist(data)

    def _lose(self, reason: str) -> None:
        registration = self.registration
        if not registration.key:
            return
        key = _key_from_int(registration.key)
        if registration.lose(reason):
            self.reason = reason
            self._pool.notify_conflict(self.disk, key, reason)


def _split(blocks: int, limit: int) -> list[tuple[int, int]]:
    """Return the offsets and lengths of parts with at most `limit` blocks."""
    return [(at, min(limit, blocks - at)) for at in range(0, blocks, limit)]


def _key_from_int(number: int) -> RegistrationKey:
    return RegistrationKey(number.to_bytes(KEY_BYTES, "big"))
