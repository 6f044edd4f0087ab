"""Access to a disk over a dedicated session, separate from the node's data sessions."""

from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from typing import TypeVar

from agent.io.clock import boottime
from agent.storage.errors import DiskError, MediumError
from agent.storage.iscsi import commands
from agent.storage.iscsi.errors import SessionBroken
from agent.storage.iscsi.exchange import Command, Exchange, run_command, to_response
from agent.storage.iscsi.io.connection import Connection
from agent.storage.iscsi.tasks import Task, coalesce_buffers
from protocol.iscsi.names import lun_field
from protocol.scsi.capacity import read_luns
from protocol.scsi.errors import BadResponse

T = TypeVar("T")


def ignore_timing(command: Command, seconds: float) -> None:
    """Ignore a command's duration."""


@dataclass(frozen=True, slots=True)
class SessionDisk:
    """A disk addressed by its LUN on one connection."""

    connection: Connection
    lun: int
    block_bytes: int

    async def run(
        self, exchange: Exchange[T], on_timing: Callable[[Command, float], None] = ignore_timing
    ) -> T:
        """Run an exchange, passing each command's duration to `on_timing`.

        Raises `SessionBroken` if the session ends.
        """
        try:
            command = next(exchange)
            while True:
                started_s = boottime()
                task = await self._execute(command)
                on_timing(command, boottime() - started_s)
                command = exchange.send(to_response(task))
        except StopIteration as end:
            result: T = end.value
            return result

    async def _execute(self, command: Command) -> Task:
        write_buffers = coalesce_buffers([command.out]) if command.out else ()
        task = Task(self.lun, command.cdb, memoryview(bytearray(command.in_bytes)), write_buffers)
        if not await self.connection.execute(task):
            raise SessionBroken(self.connection.session.end_reason)
        return task

    async def query(self, cdb: bytes, max_bytes: int) -> bytes:
        """Run a query and return its data, which is empty on a reservation conflict."""
        return await self.run(run_command(Command(cdb, b"", max_bytes))) or b""


async def discover_disks(
    connection: Connection,
) -> AsyncGenerator[tuple[SessionDisk, commands.Unit], None]:
    """Yield every disk of the target. This also clears a new session's unit attentions."""
    target = SessionDisk(connection, lun_field(0), 0)
    try:
        numbers = read_luns(await target.query(commands.REPORT_LUNS, commands.RESPONSE_BYTES))
    except BadResponse as error:
        raise MediumError(error.message) from None
    for number in numbers:
        disk = SessionDisk(connection, lun_field(max(0, number)), 0)
        unit = None if number < 0 else await _identify(disk)
        if unit is not None:
            yield SessionDisk(connection, disk.lun, unit.capacity.block_bytes), unit


async def _identify(disk: SessionDisk) -> commands.Unit | None:
    """Identify a unit. Return None if it is no disk or fails, so that others are still listed."""
    try:
        inquiry = await disk.query(commands.INQUIRE, 255)
        if not commands.is_disk(inquiry):
            return None
        ids = await disk.query(commands.INQUIRE_IDS, 255)
        capacity = await disk.query(commands.READ_CAPACITY, 32)
        return commands.parse_unit(inquiry, ids, b"", capacity)
    except DiskError as error:
        if isinstance(error, SessionBroken):
            raise
        return None
