"""Load a node: confine its agent to one processor, and run busy processes there."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping

import psutil

from lab.bench.experiment.conditions import Unsupported
from lab.process.home import LabRecord
from lab.process.interrupts import shielding_children
from lab.process.procfs import is_running

BUSY_LOOP = "import os\nwhile os.getppid() == {parent}: sum(range(100_000))"
"""It ends by itself if its parent is killed."""


def require_local_agents(lab: LabRecord, nodes: Iterable[str], purpose: str) -> None:
    """Refuse agents on another machine or in other containers, whose pids mean nothing here."""
    local = {node.name for node in lab.nodes if is_running(node.process)}
    if not local.issuperset(nodes):
        raise Unsupported(f"{purpose} needs access to the nodes' processes: omit --name and --api")


def missing_processors() -> str | None:
    if len(os.sched_getaffinity(0)) < 2:
        return "load on the hosts needs two processors, one for each node"
    return None


@contextlib.contextmanager
def loaded_nodes(lab: LabRecord, programs_by_node: Mapping[str, int]) -> Iterator[None]:
    """Load two nodes. Their guests are other processes, and keep all processors."""
    require_local_agents(lab, programs_by_node, "load on the hosts")
    if missing := missing_processors():
        raise Unsupported(missing)
    processors = sorted(os.sched_getaffinity(0))
    with contextlib.ExitStack() as undo:
        for (node, programs), processor in zip(programs_by_node.items(), processors, strict=False):
            pid = lab.node(node).pid
            undo.callback(pin, pid, os.sched_getaffinity(pid))
            pin(pid, {processor})
            undo.enter_context(busy_loops(processor, programs))
        yield


def pin(pid: int, processors: Collection[int]) -> None:
    """Confine all threads of a process, and thus its future ones."""
    with contextlib.suppress(psutil.NoSuchProcess):
        for thread in psutil.Process(pid).threads():
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(thread.id, processors)


@contextlib.contextmanager
def busy_loops(processor: int, programs: int) -> Iterator[None]:
    """Run `programs` busy loops on `processor`.

    Linux may divide a processor among sessions first. So each loop has its own.
    """
    argv = [sys.executable, "-IS", "-c", BUSY_LOOP.format(parent=os.getpid())]
    started = []
    try:
        for _ in range(programs):
            with shielding_children():
                program = subprocess.Popen(argv, start_new_session=True)
                started.append(program)
            os.sched_setaffinity(program.pid, {processor})
        yield
    finally:
        for program in started:
            program.kill()
            program.wait()
