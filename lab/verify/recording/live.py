"""The recorder for a lab of real processes."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from functools import partial

import psutil

from cli.errors import CliError
from cli.io.client import Client
from lab.process.clock import STEADY_OFFSET_S, steady_time
from lab.process.home import LabRecord, read_record
from lab.process.procfs import Stat, newest_pid, stat
from lab.verify.checker.record import End, Guest, Keys, Line, Write
from lab.verify.recording.api import ApiRecorder, lab_line
from lab.verify.recording.causes import CauseRecorder
from lab.verify.recording.file import ChangeFilter
from lab.verify.recording.memory import MemoryReader
from lab.verify.recording.objects import ObjectRecorder
from lab.verify.recording.programs import ProgramRecorder
from lab.verify.recording.read_back import DiskReader
from lab.verify.recording.workers import WorkerRecorder
from protocol.io.clock import boottime
from protocol.workload import part_names
from san.io.write_log import KeysEntry, keeping_write_log, read_write_log, write_log_files

SAMPLE_INTERVAL_S = 0.01
"""A running guest updates its heartbeat at least this often."""

FORK_INTERVAL_S = 0.03
"""How often new processes are examined. A guest may leave its node 0.1 s after it has started."""

DISCOVERY_INTERVAL_S = 0.2
POLL_INTERVAL_S = 0.5
READ_CHECK_S = 0.03
"""How soon a reply is noticed, after which the objects are read."""

CATCH_UP_TIMEOUT_S = 2.0

FORK_SETTLE_S = 0.5
"""For this long after a fork, a process may still look like its parent."""


class LiveRecorder:
    """Records `lab` until `stop` is set or the lab ends, in this process's steady time."""

    def __init__(
        self,
        lab: LabRecord,
        api: Client,
        write: Callable[[Line], None],
        *,
        reads_memory: bool = True,
        records_causes: bool = True,
    ) -> None:
        self.lab, self._api, self._write = lab, api, write
        self.stop = asyncio.Event()
        self._began_s = boottime()
        self._changes = ChangeFilter(write)
        self._programs = ProgramRecorder(self._changes)
        self._workers = WorkerRecorder(self._on_worker_line, STEADY_OFFSET_S)
        self._causes = CauseRecorder(api, self._changes)
        self._records_causes = records_causes
        self._objects = ObjectRecorder(api, self._causes.requests, write, self._workers.spec_of)
        self._memory = MemoryReader(write)
        self._reads_memory = reads_memory
        self._api_recorder = ApiRecorder(api, self._changes, self._programs.votes, steady_time)
        written = partial(self._workers.written.by_disk, self._api_recorder.vm_events)
        self._disks = DiskReader(lab, written, self._changes, steady_time)
        self._newest_pid, self._search_until_s = 0, 0.0
        self._pids = set(psutil.pids())
        self._forks: dict[Stat, float] = {}
        """The nodes' new processes, which may turn out to be workers, and when each appeared."""

        self._poll_lock = asyncio.Lock()
        self._is_sampling = True
        self._lab_line_for = (0, 0)

    async def record(self) -> None:
        """Record until stopped.

        An API error is raised only at the start; later ones are ignored.
        """
        with keeping_write_log(self.lab.write_log_dir), contextlib.closing(self._causes):
            current_file = write_log_files(self.lab.write_log_dir)[-1:]
            first_line = await lab_line(self._api, self.lab.name, steady_time())
            await self._api_recorder.begin()
            outside = await self._causes.begin(self.lab) if self._records_causes else None
            self._records_causes = outside is not None
            self._changes.write_if_changed("", first_line)
            if outside is not None:
                self._write(outside)
            await self._sample_until_stopped()
            for line in read_san_log(self.lab, self._began_s, STEADY_OFFSET_S):
                self._write(line)
            is_missing = not all(path.exists() for path in current_file)
        lab_stopped = not self.lab.is_running() or None
        self._write(
            End(at=steady_time(), writes_missing=is_missing or None, lab_stopped=lab_stopped)
        )

    async def catch_up(self) -> End:
        """Bring the record up to the present, and return the line that would end it now."""
        await self._poll_leader()
        await self._sample_everything()
        if self._records_causes and self.has_leader:
            await self._objects.read_if_changed(self.lab)
        return End(at=steady_time())

    async def follow_deleted_files(self) -> None:
        if self._records_causes and self.has_leader:
            await self._objects.follow_deleted_files(self.lab)

    @property
    def has_missed_the_last_reading(self) -> bool:
        return self._objects.has_missed_the_end

    async def read_back(self) -> None:
        """Record what disks and memory hold of all that was written so far. Guests may go on."""
        began_s = steady_time()
        await self._sample_everything()
        await self._disks.read_back(began_s, self._poll_leader)
        if self._memory.has_due:
            await self._poll_leader()
        await self._read_memory()

    async def _read_objects(self) -> None:
        await self._objects.read_if_due(self.lab)

    async def _read_memory(self) -> None:
        await self._memory.read_back(self._api_recorder.polled_s, self._api_recorder.arriving)

    def _on_worker_line(self, line: Line) -> None:
        self._write(line)
        if self._reads_memory and isinstance(line, Guest):
            self._memory.on_guest(line)

    @property
    def has_leader(self) -> bool:
        """Whether a leader answered the last poll."""
        return self._api_recorder.has_leader

    async def _poll_leader(self) -> bool:
        try:
            await asyncio.wait_for(self.poll_api(), CATCH_UP_TIMEOUT_S)
        except TimeoutError:
            self._api_recorder.on_no_answer()
        return self.has_leader

    async def _sample_everything(self) -> None:
        self._workers.sample(boottime())
        self._search_until_s = boottime() + FORK_SETTLE_S  # a guest may have started just now
        await self._discover()
        self._workers.sample(boottime(), refresh=True)

    async def _sample_until_stopped(self) -> None:
        try:
            await self._sample_everything()  # before whoever waits for the first line goes on
            samplers = (
                (self._sample_workers, SAMPLE_INTERVAL_S),
                (self._discover, DISCOVERY_INTERVAL_S),
                (self._follow_forks, FORK_INTERVAL_S),
                (self._sample_links, POLL_INTERVAL_S),
                (self.poll_api, POLL_INTERVAL_S),
                (self._read_memory, DISCOVERY_INTERVAL_S),
            )
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self._repeat(*sampler)) for sampler in samplers]
                if self._records_causes:
                    tasks.append(group.create_task(self._repeat(self._causes.sample_load, 0.0)))
                    tasks.append(group.create_task(self._repeat(self._read_objects, READ_CHECK_S)))
                await self.stop.wait()
                await self.read_back()
                if self._records_causes and self.has_leader:
                    await self._objects.read_last(self.lab)
                self._is_sampling = False
                for task in tasks:
                    task.cancel()
            await self._sample_everything()
        finally:
            self._workers.close()

    async def _repeat(self, sample: Callable[[], Awaitable[None]], interval_s: float) -> None:
        while self._is_sampling:
            await sample()
            await asyncio.sleep(interval_s)

    async def _sample_workers(self) -> None:
        self._workers.sample(boottime())

    async def _follow_forks(self) -> None:
        """Look for workers among the nodes' new processes, which costs far less than a scan."""
        now_s = boottime()
        if (newest := newest_pid()) != self._newest_pid:
            self._newest_pid = newest
            self._search_until_s = now_s + FORK_SETTLE_S
            pids = set(psutil.pids())
            sessions = {node.pid for node in self.lab.nodes}
            for entry in filter(None, map(stat, pids - self._pids)):
                if entry.session in sessions:
                    self._forks[entry] = now_s
            self._pids = pids
        if self._forks:
            self._workers.discover(self.lab, now_s, among=list(self._forks))
            self._forks = {
                entry: seen_s
                for entry, seen_s in self._forks.items()
                if now_s < seen_s + FORK_SETTLE_S and not self._workers.knows(entry.process)
            }

    async def _discover(self) -> None:
        """Look for new workers and sample the programs.

        The lab record is reread to see restarts.
        """
        self.lab = read_record(self.lab.state_dir) or self.lab
        if not self.lab.is_running():
            self.stop.set()
            return
        now_s = boottime()
        if now_s < self._search_until_s:  # scanning all processes takes 10 ms
            self._workers.discover(self.lab, now_s)
        self._programs.sample(self.lab, steady_time())
        if self._records_causes:
            self._causes.sample(self.lab)

    async def _sample_links(self) -> None:
        await self._programs.sample_links(self.lab, steady_time)

    async def poll_api(self) -> None:
        try:
            async with self._poll_lock:
                vms = await self._api_recorder.poll()
                ledgers = (vm["name"] for vm in vms if "ledger" in part_names(vm["workload"]))
                self._workers.ledgers = set(ledgers)
                await self._disks.locate(self._api, vms, self._api_recorder.vms_s)
                if self._records_causes:
                    await self._causes.poll(self.lab, vms, self._api_recorder.vms_s)
                # The timing may have changed, or the limit on migrations for a new one.
                changes = (self._causes.property_changes, self._api_recorder.newest_attempt)
                if changes != self._lab_line_for:
                    settings = await lab_line(self._api, self.lab.name, steady_time())
                    self._changes.write_if_changed("", settings)
                    self._lab_line_for = changes
        except CliError:  # no leader; the program lines show why
            self._api_recorder.on_no_answer()


def read_san_log(lab: LabRecord, began_s: float, offset_s: float) -> Iterator[Keys | Write]:
    """Yield from the SAN's log all registrations, and the writes since `began_s`, in the SAN's
    order.

    Yields nothing if the lab's folder is gone.
    """
    if not lab.sans:
        return
    names = list(lab.san.ready["luns"])
    for logged in read_write_log(lab.write_log_dir):
        at_s, disk = logged.at_ns / 1e9, names[logged.lun]
        if isinstance(logged, KeysEntry):
            # Keep older registrations, since a recorded write may depend on one.
            nodes = {f"{port} {key:016x}": _node_of(lab, port) for port, key in logged.keys}
            yield Keys(at=at_s + offset_s, disk=disk, keys=tuple(nodes), nodes=nodes)
        elif at_s >= began_s:
            yield Write(at=at_s + offset_s, disk=disk, key=f"{logged.writer} {logged.key:016x}")


def _node_of(lab: LabRecord, port: str) -> str:
    """Return the node of an initiator port, such as `iqn.2026-01.hvlab:lab.node1,i,0x80...`."""
    return next((node.name for node in lab.nodes if f".{node.name},".lower() in port.lower()), "")
