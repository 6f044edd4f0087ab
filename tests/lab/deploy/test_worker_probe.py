import itertools
import os
import signal
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path

import pytest

from agent.memory.io.dirty_tracker import DirtyMap
from agent.storage.vdisk.io.ring import Ring
from agent.vm.io.control_block import ControlBlock, LeasePage
from lab.deploy.worker_probe import (
    all_workers,
    count_open_files,
    cpu_s,
    open_shared,
    workers,
)
from lab.process.home import LabRecord, NodeRecord
from lab.process.procfs import Process, stat
from protocol.io.kernel import memfd_create


def test_cpu_time_is_monotonic_and_zero_for_a_missing_process() -> None:
    here = stat(os.getpid())
    assert here is not None
    before = cpu_s(here.process)
    assert 0.0 < before <= cpu_s(here.process)
    assert cpu_s(Process(2**22 + 1, 1)) == 0.0  # above every pid that the kernel gives


@pytest.mark.parametrize(
    "adopt",
    [ControlBlock, Ring, LeasePage.open_readonly, lambda fd: DirtyMap(fd, 1)],
    ids=["control block", "ring", "lease", "dirty map"],
)
def test_memfd_that_is_not_yet_sized_is_skipped_and_leaks_no_descriptor(adopt) -> None:
    here = stat(os.getpid()).process
    with os.fdopen(memfd_create("unsized"), "rb") as memfd:
        before = count_open_files(here)
        assert open_shared(here, "unsized", adopt) is None
        assert count_open_files(here) == before

        os.ftruncate(memfd.fileno(), 1 << 30)
        open_shared(here, "unsized", adopt).close()
        assert count_open_files(here) == before


def lab_of(agent: Process, folder: Path) -> LabRecord:
    node = NodeRecord(name="node1", **asdict(agent), addresses={}, argv=(), ready={})
    return LabRecord(
        name="lab",
        fabric="loopback",
        api="",
        state_dir=folder,
        boot_id="",
        nodes=(node,),
        coordinators=(),
    )


def test_a_lab_whose_nodes_are_gone_has_no_workers(tmp_path: Path) -> None:
    assert all_workers(lab_of(Process(2**22 + 1, 1), tmp_path)) == {}


CLOSES_FILES = """
import os
print(os.getpid(), flush=True)
while True:
    os.close(os.open(os.devnull, os.O_RDONLY))
"""


@pytest.mark.live
def test_worker_that_closes_a_file_during_the_scan_is_found(tmp_path: Path) -> None:
    control, memory = ControlBlock.create("vm1"), memfd_create("vm-vm1")
    forks = ["sh", "-c", """sh -c '"$0" -c "$1" & wait' "$0" "$1" & wait"""]
    with subprocess.Popen(
        [*forks, sys.executable, CLOSES_FILES],
        stdout=subprocess.PIPE,
        pass_fds=(control.fd, memory),
        start_new_session=True,
    ) as agent:
        assert agent.stdout is not None
        agent.stdout.readline()
        started = stat(agent.pid)
        assert started is not None
        looks = [workers(lab_of(started.process, tmp_path), "vm1") for _ in range(50)]
        os.killpg(agent.pid, signal.SIGKILL)

    for witness in itertools.chain(*looks):
        witness.close()
    control.close()
    os.close(memory)
    assert [len(probes) for probes in looks] == [1] * 50


@pytest.mark.live
def test_direct_child_of_an_agent_is_not_counted_as_a_worker(tmp_path: Path) -> None:
    """A forked child briefly inherits the agent's files; here it keeps them open."""
    control = ControlBlock.create("vm1")
    memory = memfd_create("vm-vm1")
    forks = "sleep 60 & sh -c 'sleep 60 & echo $!; wait' & wait"
    with subprocess.Popen(
        ["sh", "-c", forks],
        stdout=subprocess.PIPE,
        pass_fds=(control.fd, memory),
        start_new_session=True,
        text=True,
    ) as agent:
        assert agent.stdout is not None
        worker = int(agent.stdout.readline())
        started = stat(agent.pid)
        assert started is not None
        by_vm = all_workers(lab_of(started.process, tmp_path))
        os.killpg(agent.pid, signal.SIGKILL)

    (probe,) = by_vm["vm1"]
    assert probe.process.pid == worker
    probe.close()
    control.close()
    os.close(memory)
