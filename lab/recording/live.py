"""The recorder for a lab of real processes."""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Iterator

from cli.errors import ShellError
from cli.io.client import Client
from lab.checker.record import End, Keys, Line, Write
from lab.home import LabRecord, read_record
from lab.process.procfs import newest_pid
from lab.recording.answers import Answers, lab_line
from lab.recording.file import Changes
from lab.recording.programs import Programs
from lab.recording.workers import Workers
from protocol.io.clock import boottime
from san.io.evidence import KeysSeen, read_evidence

LOOK_EVERY_S = 0.01
"""A running guest updates its heartbeat at least this often."""

FIND_EVERY_S = 0.2
ASK_EVERY_S = 0.5

SETTLES_S = 0.5
"""For this long after a fork, a process may still look like its parent."""


class Recorder:
    """Records `lab` until `stop` is set or the lab ends."""

    def __init__(self, lab: LabRecord, api: Client, write: Callable[[Line], None]) -> None:
        self.lab, self._api, self._write = lab, api, write
        self.stop = asyncio.Event()
        self._began_s = boottime()
        self._wall_s = time.time() - self._began_s
        self._changes = Changes(write)
        self._programs = Programs(self._changes)
        self._workers = Workers(write, self._wall_s)
        self._answers = Answers(api, self._changes, self._programs.votes, self._now)
        self._newest_pid, self._search_until_s = 0, 0.0

    async def record(self) -> None:
        """Record until stopped.

        An API error is raised only at the start; later ones are ignored.
        """
        self._write(await lab_line(self._api, self.lab.name, self._now()))
        await self._answers.begin()
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._again(self._look, LOOK_EVERY_S))
                group.create_task(self._again(self._find, FIND_EVERY_S))
                for look in (self._wires, self._ask):  # these may block on a reply
                    group.create_task(self._again(look, ASK_EVERY_S))
        finally:
            self._workers.close()
        for line in disks_of(self.lab, self._began_s, self._wall_s):
            self._write(line)
        self._write(End(at=self._now()))

    def _now(self) -> float:
        return boottime() + self._wall_s

    async def _again(self, look: Callable[[], Awaitable[None]], every_s: float) -> None:
        while not self.stop.is_set():
            await look()
            await asyncio.sleep(every_s)

    async def _look(self) -> None:
        self._workers.look(boottime())

    async def _find(self) -> None:
        """Look for new workers and sample the programs.

        The lab record is reread to see restarts.
        """
        self.lab = read_record(self.lab.state_dir) or self.lab
        if not self.lab.is_running():
            self.stop.set()
            return
        now_s, newest = boottime(), newest_pid()
        if newest != self._newest_pid:
            self._newest_pid, self._search_until_s = newest, now_s + SETTLES_S
        if now_s < self._search_until_s:  # scanning all processes takes 10 ms
            self._workers.find(self.lab, now_s)
        self._programs.look(self.lab, self._now())

    async def _wires(self) -> None:
        await self._programs.look_at_wires(self.lab, self._now)

    async def _ask(self) -> None:
        with contextlib.suppress(ShellError):  # no leader; the program lines show why
            self._workers.ledgers = await self._answers.ask()


def disks_of(lab: LabRecord, began_s: float, wall_s: float) -> Iterator[Keys | Write]:
    """Yield from the SAN's log all registrations, and the writes since `began_s`, in the SAN's
    order.

    Yields nothing if the lab's folder is gone.
    """
    if not lab.sans:
        return
    names = list(lab.san.ready["luns"])
    for seen in read_evidence(lab.san_dir / "evidence"):
        at_s, disk = seen.at_ns / 1e9, names[seen.lun]
        if isinstance(seen, KeysSeen):
            # Keep older registrations, since a recorded write may depend on one.
            keys = tuple(f"{writer} {key:016x}" for writer, key in seen.keys)
            yield Keys(at=at_s + wall_s, disk=disk, keys=keys)
        elif at_s >= began_s:
            yield Write(at=at_s + wall_s, disk=disk, key=f"{seen.writer} {seen.key:016x}")
