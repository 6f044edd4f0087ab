"""Inspection of VM workers through their shared memory, without asking an agent.

A worker's memory and control block are memfds, which can be opened through /proc/PID/fd. An open
memfd stays readable after the worker has died, so a probe also shows the final state of a killed
guest.
"""

import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self, TypeVar

from agent.io.clock import ClockPage
from agent.vm.io.control_block import ControlBlock, WorkerState
from lab.deploy.clock_control import open_clock
from lab.process.home import LabRecord
from lab.process.procfs import (
    TICKS_PER_S,
    Process,
    Stat,
    all_processes,
    descendants,
    is_running,
    stat,
)
from protocol.errors import ProtocolError
from protocol.names import VmName
from protocol.vm_switch import vm_identity

_Shared = TypeVar("_Shared")


@dataclass
class WorkerProbe:
    """A handle on one worker that stays valid after the worker exits. The caller must close it."""

    node: str
    vm: str
    process: Process
    control: ControlBlock
    clock: ClockPage | None = None
    """The clock of the worker's timestamps, if its node does not use the host's."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def close(self) -> None:
        self.control.close()
        if self.clock is not None:
            self.clock.close()

    @property
    def copy(self) -> str:
        """An identifier that is unique to this copy of the VM."""
        return f"{self.process.pid}.{self.process.start_time}"

    @property
    def steps(self) -> int:
        return self.control.steps

    @property
    def began_s(self) -> float:
        """When the worker was forked, on CLOCK_BOOTTIME, with a resolution of 10 ms."""
        return self.process.began_s

    @property
    def changed_s(self) -> float:
        """When the worker's guest last paused or resumed, on CLOCK_BOOTTIME."""
        return self.to_boottime_s(self.control.changed_ns / 1e9)

    @property
    def beat_s(self) -> float:
        """When the worker's guest was last known to run, on CLOCK_BOOTTIME."""
        return self.to_boottime_s(self.control.beat_ns / 1e9)

    def to_boottime_s(self, node_s: float) -> float:
        """Convert a time on the node's clock to CLOCK_BOOTTIME. 0 means never and stays 0."""
        return self.clock.machine_time_s(node_s) if self.clock is not None and node_s else node_s

    @property
    def runs(self) -> bool:
        return is_running(self.process) and self.control.reply.state is WorkerState.RUNNING


def workers(lab: LabRecord, vm: str) -> list[WorkerProbe]:
    """Return a probe for each worker of this VM, on any node."""
    return list(_find_workers(lab, vm))


def all_workers(
    lab: LabRecord, among: Sequence[Stat] | None = None
) -> dict[str, list[WorkerProbe]]:
    """Return the probes of all workers by VM, from `among` or one scan of all processes."""
    by_vm: dict[str, list[WorkerProbe]] = {}
    for probe in _find_workers(lab, among=among):
        by_vm.setdefault(probe.vm, []).append(probe)
    return by_vm


def names_by_identity(lab: LabRecord) -> dict[str, str]:
    """Return the present name of each Linux VM that has a worker."""
    names = {}
    for probe in _find_workers(lab):
        # An idle synthetic guest shows no specification.
        with probe, contextlib.suppress(OSError, ValueError, ProtocolError):
            spec = probe.control.read_spec()
            names[vm_identity(spec.folder_of(VmName(probe.vm)), spec.seed)] = probe.vm
    return names


def running_on(lab: LabRecord, vm: str) -> list[str]:
    """Return the nodes on which a guest of this VM is running."""
    nodes = []
    for probe in workers(lab, vm):
        with probe:
            if probe.runs:
                nodes.append(probe.node)
    return nodes


def open_shared(
    process: Process, prefix: str, adopt: Callable[[int], _Shared], mode: int = os.O_RDWR
) -> _Shared | None:
    """Open a memfd of another process by the start of its name. Return None if none is ready.

    `adopt` owns the descriptor that it is given, even if it raises.
    """
    for entry, _ in _memfds(process, prefix):
        with contextlib.suppress(OSError, ValueError):  # just closed, or not yet sized
            return adopt(os.open(entry, mode | os.O_CLOEXEC))
    return None


def open_control_block(process: Process) -> ControlBlock | None:
    """Open the control block of a worker, or of an agent's only VM. None if there is none yet."""
    return open_shared(process, "control-", ControlBlock)


def pss_bytes(process: Process) -> int:
    """Return the proportional set size of a process, or 0 if it has exited."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        text = Path(f"/proc/{process.pid}/smaps_rollup").read_text(encoding="ascii")
        line = next(line for line in text.splitlines() if line.startswith("Pss:"))
        return int(line.split()[1]) * 1024
    return 0


def cpu_s(process: Process) -> float:
    """Return the user and system CPU time of a process, or 0 if it has exited."""
    with contextlib.suppress(OSError):
        text = Path(f"/proc/{process.pid}/stat").read_text(encoding="utf-8", errors="replace")
        fields = text.rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / TICKS_PER_S
    return 0.0


def count_open_files(process: Process) -> int:
    return len(list(Path(f"/proc/{process.pid}/fd").iterdir()))


def _find_workers(
    lab: LabRecord, vm: str | None = None, among: Sequence[Stat] | None = None
) -> Iterator[WorkerProbe]:
    machine = all_processes() if among is None else among
    parents = {entry.process: entry.parent for entry in machine}
    for node in lab.nodes:
        for process in descendants(node.process, among=machine):
            # Workers are never direct children of an agent. Such a child holds the agent's
            # descriptors until it calls exec, and would look like a second copy of a VM.
            if parents[process] == node.pid:
                continue
            if probe := _open_probe(lab, node.name, process, vm):
                yield probe


def _open_probe(
    lab: LabRecord, node: str, process: Process, wanted: str | None
) -> WorkerProbe | None:
    """Open a probe, or return None if the process is not a worker of the wanted VM.

    The fork server is excluded because it has no VM memory open.
    """
    vm = next((rest for _, rest in _memfds(process, "vm-")), None)
    if vm is None or stat(process.pid) is None:
        return None
    if (control := open_control_block(process)) is None:
        return None
    vm = control.new_name or vm
    if wanted not in (None, vm):
        control.close()
        return None
    try:
        return WorkerProbe(node, vm, process, control, open_clock(lab, node))
    except (OSError, ValueError):  # the clock page is being removed or rewritten
        control.close()
        return None


def _memfds(process: Process, prefix: str) -> Iterator[tuple[Path, str]]:
    """Yield the path of each memfd whose name starts with `prefix`, and the rest of its name."""
    start = f"/memfd:{prefix}"
    try:
        entries = list(Path(f"/proc/{process.pid}/fd").iterdir())
    except OSError:  # it has exited
        return
    for entry in entries:
        try:
            target = str(entry.readlink())
        except OSError:  # that descriptor was just closed; check the others
            continue
        if target.startswith(start):
            yield entry, target.removeprefix(start).removesuffix(" (deleted)")
