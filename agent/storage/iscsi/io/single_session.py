"""Access to a disk over a dedicated session, separate from the node's data sessions."""

from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from typing import TypeVar

from agent.io.clock import boottime
from agent.storage.errors import DiskError, MediumError
from agent.storage.iscsi import commands
from agent.storage.iscsi.errors import SessionBroken
from agent.storage.iscsi.exchange import Ask, Talk, asked, told
from agent.storage.iscsi.io.connection import Connection
from agent.storage.iscsi.tasks import Task, pieces_of
from protocol.iscsi.names import lun_field
from protocol.scsi.capacity import read_luns
from protocol.scsi.errors import BadResponse

T = TypeVar("T")


def unwatched(ask: Ask, seconds: float) -> None:
    """Ignore a command's duration."""


@dataclass(frozen=True, slots=True)
class LoneDisk:
    """A disk addressed by its LUN on one connection."""

    connection: Connection
    lun: int
    block_bytes: int

    async def carry_out(self, talk: Talk[T], took: Callable[[Ask, float], None] = unwatched) -> T:
        """Run an exchange, passing each command's duration to `on_timing`.

        Raises `SessionBroken` if the session ends.
        """
        try:
            ask = next(talk)
            while True:
                begun_s = boottime()
                task = await self._done(ask)
                took(ask, boottime() - begun_s)
                ask = talk.send(told(task))
        except StopIteration as end:
            result: T = end.value
            return result

    async def _done(self, ask: Ask) -> Task:
        pieces = pieces_of([ask.out]) if ask.out else ()
        task = Task(self.lun, ask.cdb, memoryview(bytearray(ask.in_bytes)), pieces)
        if not await self.connection.execute(task):
            raise SessionBroken(self.connection.session.ended)
        return task

    async def data(self, cdb: bytes, most: int) -> bytes:
        """Run a query and return its data, which is empty on a reservation conflict."""
        return await self.carry_out(asked(Ask(cdb, b"", most))) or b""


async def disks_behind(
    connection: Connection,
) -> AsyncGenerator[tuple[LoneDisk, commands.Unit], None]:
    """Yield every disk of the target. This also clears a new session's unit attentions."""
    target = LoneDisk(connection, lun_field(0), 0)
    try:
        numbers = read_luns(await target.data(commands.REPORT_LUNS, commands.ANSWER_BYTES))
    except BadResponse as error:
        raise MediumError(error.message) from None
    for number in numbers:
        disk = LoneDisk(connection, lun_field(max(0, number)), 0)
        unit = None if number < 0 else await _unit(disk)
        if unit is not None:
            yield LoneDisk(connection, disk.lun, unit.capacity.block_bytes), unit


async def _unit(disk: LoneDisk) -> commands.Unit | None:
    """Identify a unit. Return None if it is no disk or fails, so that others are still listed."""
    try:
        inquiry = await disk.data(commands.INQUIRE, 255)
        if not commands.is_disk(inquiry):
            return None
        ids = await disk.data(commands.INQUIRE_IDS, 255)
        capacity = await disk.data(commands.READ_CAPACITY, 32)
        return commands.unit(inquiry, ids, b"", capacity)
    except DiskError as error:
        if isinstance(error, SessionBroken):
            raise
        return None
