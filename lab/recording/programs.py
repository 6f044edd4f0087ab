"""Recording of a live lab's processes, stored node state and link faults, without using the API."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Literal

from agent.io.state_dir import kept_in
from agent.witness.io.folder import WitnessFolder
from cli.errors import ShellError
from lab.checker.record import Program, Wires, Witness
from lab.errors import LabError
from lab.faults.san_admin import tell
from lab.home import LabRecord
from lab.netns import records
from lab.process.procfs import Process, stat
from lab.recording.file import Changes
from protocol.errors import ClusterError
from protocol.names import VoteConfig


class Programs:
    """Samples a lab's programs.

    `votes` collects the vote configurations found on disk, by index.
    """

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self.votes: dict[int, VoteConfig] = {}

    def look(self, lab: LabRecord, at: float) -> None:
        for line in self._seen(lab, at):
            self._changes.tell(line.name, line)

    def _seen(self, lab: LabRecord, at: float) -> Iterator[Program | Witness]:
        for node in lab.nodes:
            does = _does(node.process)
            # The file is replaced atomically, so a partial write is never read.
            kept = kept_in(lab.state_dir / "nodes" / node.name)
            if kept.votes is not None:
                self.votes[kept.votes.index] = kept.votes
            view = kept.view
            yield Program(at=at, name=node.name, does=does, term=kept.highest_term, view=view)
        for program in (*lab.coordinators, *lab.stores, *lab.sans, *lab.relays):
            yield Program(at=at, name=program.name, does=_does(program.process))
        for path in {votes.witness.path for votes in self.votes.values() if votes.witness}:
            folder = WitnessFolder(lab.state_dir.joinpath(path))
            with contextlib.suppress(ClusterError):  # it is on a SAN disk, or unreachable
                _, record = folder.read()
                if record is not None:
                    yield Witness(at=at, name=path, view=record.view)

    async def look_at_wires(self, lab: LabRecord, now: Callable[[], float]) -> None:
        hurt = len(records.cuts(lab.state_dir))
        if lab.sans:
            with contextlib.suppress(LabError, ShellError):  # a dead SAN has a program line
                hurt += len((await tell(lab, do="show"))["cut"])
        self._changes.tell("", Wires(at=now(), hurt=hurt))


def _does(process: Process) -> Literal["runs", "frozen", "gone"]:
    now = stat(process.pid)
    if now is None or now.process != process or now.state in "ZX":
        return "gone"
    return "frozen" if now.state in "Tt" else "runs"
