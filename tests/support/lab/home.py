"""Shared set-up for tests of `lab/process/home.py`."""

import os

from lab.process.home import (
    CoordinatorRecord,
    Home,
    LabRecord,
    NodeRecord,
    write_record,
)
from lab.process.procfs import boot_id
from lab.process.procfs import stat as process_stat


def record(home: Home, name: str, *, running: bool = True) -> LabRecord:
    """Return a lab record that names this process, or an earlier one with its pid."""
    now = process_stat(os.getpid())
    assert now is not None
    pid, start_time = now.process.pid, now.process.start_time - (0 if running else 1)
    node = NodeRecord(
        name="node1",
        pid=pid,
        start_time=start_time,
        addresses={"lan": "127.10.1.1"},
        argv=("agent", "--node", "node1"),
        ready={"migration_port": 6600, "tracker": "kernel"},
    )
    coordinator = CoordinatorRecord(
        name="coordinator",
        pid=pid,
        start_time=start_time,
        addresses={"lan": "127.10.1.250"},
        control=("127.10.1.250:3343",),
        argv=("coordinator",),
        ready={},
    )
    return LabRecord(
        name=name,
        fabric="loopback",
        api="http://127.10.1.250:8480",
        state_dir=home.folder(name),
        boot_id=boot_id(),
        nodes=(node,),
        coordinators=(coordinator,),
    )


def put(home: Home, name: str, *, running: bool = True) -> LabRecord:
    with home.starting(name):
        lab = record(home, name, running=running)
        write_record(lab)
    return lab
