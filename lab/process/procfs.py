"""Identify, signal and list processes, and read the machine's CPU times and memory size.

psutil supplies what it can. It is imported inside functions because every `hvlab` command loads
this module. The rest is read from /proc: psutil does not expose the boot id, control groups,
scheduler delay or a process's start time in clock ticks. Its `create_time()` is no substitute for
the start time in lab.json, because it shifts when the wall clock is set.
"""

import contextlib
import os
import signal
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

FREEZERS = {
    "": ("/sys/fs/cgroup", "cgroup.events", "frozen 1"),
    "freezer": ("/sys/fs/cgroup/freezer", "freezer.state", "FROZEN"),
}
"""By the controllers of a hierarchy, of either version: where a group says that it is frozen."""


@dataclass(frozen=True, slots=True)
class Process:
    """One life of one pid: the kernel gives pids out again, but never with the same start time."""

    pid: int
    start_time: int
    """Clock ticks since boot (field 22 of /proc/PID/stat)."""


@dataclass(frozen=True, slots=True)
class Stat:
    """What /proc/PID/stat says."""

    process: Process
    state: str
    parent: int
    session: int


@dataclass(frozen=True, slots=True)
class CpuTimes:
    """Seconds since boot, summed over all CPUs: time spent working, and steal time."""

    busy_s: float
    stolen_s: float

    def stolen_since(self, before: "CpuTimes") -> float:
        """Return steal time as a share of busy plus steal time since `before`, from 0 to 1."""
        stolen_s = self.stolen_s - before.stolen_s
        wanted_s = stolen_s + (self.busy_s - before.busy_s)
        return stolen_s / wanted_s if wanted_s > 0 else 0.0


def cpu_times() -> CpuTimes:
    import psutil

    now = psutil.cpu_times()
    return CpuTimes(now.user + now.nice + now.system + now.irq + now.softirq, now.steal)


def stat(pid: int) -> Stat | None:
    """What the kernel knows of `pid`; None if it is gone."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None
    # The command's name stands in parentheses and may hold anything, parentheses included.
    fields = text.rpartition(")")[2].split()
    return Stat(Process(pid, int(fields[19])), fields[0], int(fields[1]), int(fields[3]))


def waited_s(pid: int) -> float:
    """How long its first thread could have run and got no processor; 0 where nobody counts it."""
    try:
        return int(Path(f"/proc/{pid}/schedstat").read_text(encoding="ascii").split()[1]) / 1e9
    except (OSError, ValueError, IndexError):
        return 0.0


def newest_pid() -> int:
    """The last one that was given out: no other means that no process was started since."""
    return int(Path("/proc/loadavg").read_text(encoding="ascii").split()[-1])


def boot_id() -> str:
    """Names this boot of the machine; start times of another boot mean nothing."""
    return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()


def machine_memory_bytes() -> int:
    import psutil

    return psutil.virtual_memory().total


def runs(process: Process) -> bool:
    """Whether that very process still runs; a zombie does not."""
    now = stat(process.pid)
    return now is not None and now.process == process and now.state not in "ZX"


def is_frozen(pid: int) -> bool:
    """Whether its control group is, as that of a container that is paused: no signal tells of it,
    and its state is that of one that waits.
    """
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{pid}/cgroup").read_text(encoding="utf-8").splitlines():
            _, controllers, group = line.split(":", 2)
            if (kind := FREEZERS.get(controllers)) is not None:
                folder, file, word = kind
                path = Path(f"{folder}{group}/{file}")
                if path.is_file() and word in path.read_text(encoding="ascii"):
                    return True
    return False


def send(process: Process, sig: signal.Signals) -> bool:
    """Send `sig` to that very process, never to a later one of its pid; False if it is gone."""
    from protocol.io.kernel import pidfd_open, pidfd_send_signal  # loads what most need not

    try:
        handle = pidfd_open(process.pid)
    except OSError:
        return False
    try:
        if not runs(process):
            return False
        pidfd_send_signal(handle, sig)
    except ProcessLookupError:
        return False
    finally:
        os.close(handle)
    return True


def everybody() -> tuple[Stat, ...]:
    """All processes of the machine, for whoever asks of more than one family."""
    return tuple(_all())


def family(*leaders: Process, among: Iterable[Stat] | None = None) -> tuple[Process, ...]:
    """What `leaders` started that still runs, without themselves, also when they are gone.

    A program of a lab leads a session of its own, which its children stay in when it dies and
    they become somebody else's children; what left the session is found by its parents.
    """
    table = {entry.process.pid: entry for entry in (_all() if among is None else among)}
    ours = {
        leader.pid: leader
        for leader in leaders
        # Else the pid is somebody else's now, and no session of ours can be left.
        if leader.pid not in table or table[leader.pid].process == leader
    }
    found: list[Process] = []
    for pid, entry in table.items():
        if pid in ours or entry.state in "ZX":
            continue
        heads = ours.keys() & {entry.session, *_ancestors(pid, table)}
        if any(entry.process.start_time >= ours[head].start_time for head in heads):
            found.append(entry.process)
    return tuple(found)


def _ancestors(pid: int, table: dict[int, Stat]) -> set[int]:
    seen: set[int] = set()
    while pid in table and pid not in seen:
        seen.add(pid)
        pid = table[pid].parent
    return seen | {pid}


def _all() -> Iterator[Stat]:
    import psutil

    return filter(None, map(stat, psutil.pids()))
