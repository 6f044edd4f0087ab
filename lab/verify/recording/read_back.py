"""Reads back the blocks that guests have written, which most guests never do themselves.

The files are read from outside, so this disturbs no guest and needs no node, SAN or quorum.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace

from cli.io.client import Client
from lab.process.home import LabRecord
from lab.verify.checker.record import ReadBack, Storage
from lab.verify.recording.accesses import Blocks, Disk
from lab.verify.recording.api import subject_of
from lab.verify.recording.disk_files import Content, DiskLocation, locate_disks, read_blocks
from lab.verify.recording.file import ChangeFilter
from protocol.api.vms import Vm

ATTEMPTS_MAX = 4
RETRY_INTERVAL_S = 0.25
BLOCKS_PER_LINE = 128


class DiskReader:
    """Follows where the VMs' disks are, and records what they hold."""

    def __init__(
        self,
        lab: LabRecord,
        written: Callable[[], dict[Disk, Blocks]],
        changes: ChangeFilter,
        now: Callable[[], float],
    ) -> None:
        self._lab = lab
        self._written = written
        self._changes = changes
        self._now = now
        self._locations: dict[Disk, DiskLocation] = {}

    async def locate(self, api: Client, vms: Sequence[Vm], at: float) -> None:
        luns = {}
        if self._lab.sans and any(vm["disks"] for vm in vms):
            names = {disk_id: name for name, disk_id in self._lab.san.ready["luns"].items()}
            rows = [row for row in await api.get("/disks") if row["id"] in names]
            luns = {row["volume"]: names[row["id"]] for row in rows if row["volume"]}
        self._locations = {}
        for vm in vms:
            for number, location in locate_disks(vm, luns).items():
                self._locations[vm["name"], number] = location
            used = {luns[disk["volume"]] for disk in vm["disks"] if disk["volume"] in luns}
            line = Storage(
                at=at,
                vm=vm["name"],
                disks=tuple(sorted(used)),
                has_home=bool(vm["home"]),
                files={
                    f"{disk['volume']}/{disk['path']}": disk["size_bytes"] for disk in vm["disks"]
                },
            )
            self._changes.write_if_changed(subject_of(vm), line)

    async def read_back(self, began_s: float, poll: Callable[[], Awaitable[bool]]) -> None:
        """Record the content of all blocks that were written before `began_s`.

        `poll` leads to a call of `locate`, and returns whether a leader answered. A result is
        certain only if the disk is in the same place before and after it is read.
        """
        done = set[Disk]()
        for attempts_left in reversed(range(ATTEMPTS_MAX)):
            pending = {disk: blocks for disk, blocks in self._written().items() if disk not in done}
            if not pending:
                return
            before = self._locations
            contents = {disk: await self._read(pending[disk], before.get(disk)) for disk in pending}
            ended_s = self._now()
            has_leader = await poll()
            is_retried = False
            for disk, content in contents.items():
                result = content
                if not has_leader:
                    doubt = content.doubt or "no leader confirmed where its files are"
                    result = replace(content, doubt=doubt, may_change=False)
                elif self._locations.get(disk) != before.get(disk):
                    result = replace(
                        content, doubt="its VM was moving or restarting", may_change=True
                    )
                if result.may_change and attempts_left:
                    is_retried = True
                    continue
                done.add(disk)
                for line in _lines(disk, result, began_s, ended_s):
                    self._changes.write(line)
            if is_retried and self._locations == before:
                await asyncio.sleep(RETRY_INTERVAL_S)

    async def _read(self, blocks: Blocks, location: DiskLocation | None) -> Content:
        if location is None:
            return Content(doubt="the disk was detached, or its VM deleted")
        return await asyncio.to_thread(
            read_blocks, self._lab, location, blocks.numbers, blocks.block_bytes
        )


def _lines(disk: Disk, content: Content, began_s: float, ended_s: float) -> Iterator[ReadBack]:
    vm, number = disk
    values = list(content.values.items())
    for first in range(0, max(1, len(values)), BLOCKS_PER_LINE):
        yield ReadBack(
            at=ended_s,
            vm=vm,
            disk=number,
            began_s=began_s,
            values=dict(values[first : first + BLOCKS_PER_LINE]),
            error=content.error,
            doubt=content.doubt,
        )
