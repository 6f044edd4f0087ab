"""Recording of a live lab's processes, stored node state and link faults, without using the API."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Literal

from agent.io.state_dir import read_record
from agent.witness.io.folder import WitnessFolder
from lab.common.errors import LabError
from lab.faults.san_admin import send_command
from lab.net.netns import records
from lab.process.home import LabRecord
from lab.process.procfs import Process, stat
from lab.verify.checker.record import Program, Wires, Witness
from lab.verify.recording.file import ChangeFilter
from protocol.disks import own_witness_folder
from protocol.errors import ClusterError
from protocol.io.clock import boottime
from protocol.names import VoteConfig


class ProgramRecorder:
    """Samples a lab's programs.

    `votes` collects the vote configurations found on disk, by index.
    """

    def __init__(self, changes: ChangeFilter) -> None:
        self._changes = changes
        self.votes: dict[int, VoteConfig] = {}
        self._last: dict[str, tuple[Process, Program]] = {}

    def sample(self, lab: LabRecord, at: float) -> None:
        for line in self._read_states(lab, at):
            self._changes.write_if_changed(line.name, line)

    def _read_states(self, lab: LabRecord, at: float) -> Iterator[Program | Witness]:
        for node in lab.nodes:
            state = process_state(node.process)
            # The file is replaced atomically, so a partial write is never read.
            stored = read_record(lab.state_dir / "nodes" / node.name)
            if stored.votes is not None:
                self.votes[stored.votes.index] = stored.votes
            line = Program(
                at=at,
                name=node.name,
                does=state,
                term=stored.highest_term,
                view=stored.view,
                lease_s=None if stored.cluster is None else stored.timing.grant_s,
            )
            yield from self._with_missed_exit(node.process, line)
        for program in (*lab.coordinators, *lab.stores, *lab.sans, *lab.relays):
            line = Program(at=at, name=program.name, does=process_state(program.process))
            yield from self._with_missed_exit(program.process, line)
        for path in {votes.witness.path for votes in self.votes.values() if votes.witness}:
            folder = WitnessFolder(own_witness_folder(lab.state_dir / path, lab.state_dir))
            with contextlib.suppress(ClusterError):  # it is on a SAN disk, or unreachable
                _, record = folder.read()
                if record is not None:
                    yield Witness(at=at, name=path, view=record.view)

    def _with_missed_exit(self, process: Process, line: Program) -> Iterator[Program]:
        """If the program restarted since the last sample, yield its exit before `line`.

        The exit gets the start time of the new process, which is the latest that it can have been.
        """
        old_process, old_line = self._last.get(line.name, (process, line))
        self._last[line.name] = process, line
        if old_process != process and old_line.does != "gone":
            began_at = line.at - (boottime() - process.began_s)
            yield replace(old_line, at=max(began_at, old_line.at), does="gone")
        yield line

    async def sample_links(self, lab: LabRecord, now: Callable[[], float]) -> None:
        fault_count = len(records.cuts(lab.state_dir))
        if lab.sans:
            with contextlib.suppress(LabError):  # a dead SAN has a program line
                fault_count += len((await send_command(lab, do="show"))["cut"])
        self._changes.write_if_changed("", Wires(at=now(), hurt=fault_count))


def process_state(process: Process) -> Literal["runs", "frozen", "gone"]:
    now = stat(process.pid)
    if now is None or now.process != process or now.state in "ZX":
        return "gone"
    return "frozen" if now.state in "Tt" else "runs"
