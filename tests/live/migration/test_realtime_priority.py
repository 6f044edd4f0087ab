"""Real-time priority is raised during switchover and restored afterwards."""

import contextlib
import os
from pathlib import Path

import pytest

from agent.events import GuestPaused
from lab.common.polling import until
from lab.process.procfs import Process, descendants
from protocol.io.realtime import can_boost
from protocol.names import Hold, Workload
from tests.agent.io.machine import VM, E, machines, spec_of, with_guest
from tests.live.cluster import live_cluster

pytestmark = pytest.mark.skipif(not can_boost(), reason="real-time priority is not allowed here")

EASED = os.SCHED_OTHER | os.SCHED_RESET_ON_FORK
"""The flag stays with a thread that has been in haste."""


def policies(*processes: Process) -> set[int]:
    """Return the scheduling policies of all threads of these processes."""
    in_use = set()
    for process in processes:
        for task in Path(f"/proc/{process.pid}/task").glob("*"):
            with contextlib.suppress(ProcessLookupError):
                in_use.add(os.sched_getscheduler(int(task.name)))
    return in_use


async def test_agents_coordinator_and_worker_drop_realtime_priority_after_switchover(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    async with live_cluster(3, tmp_path, failure_logs) as cluster:
        before = await cluster.create("sql01", "16MiB", "node1", "wave:rate=60MB/s")
        source, target, bystander = (node.process for node in cluster.lab.nodes)
        (coordinator,) = (program.process for program in cluster.lab.coordinators)

        record = await cluster.wait_ended(await cluster.migrate("sql01", "node2"))
        await cluster.wait_online("sql01", before["steps"])

        async def eased() -> bool | None:
            in_use = policies(source, target, coordinator, *descendants(source, target))
            return True if in_use == {os.SCHED_OTHER, EASED} else None

        assert record["outcome"] == "completed"
        assert await until("somebody is still in haste", eased)
        assert {
            os.sched_getscheduler(process.pid) for process in (source, target, coordinator)
        } == {EASED}
        assert EASED in policies(*descendants(target)), "its worker"
        assert policies(bystander, *descendants(bystander)) == {os.SCHED_OTHER}


@pytest.mark.parametrize(
    ("hold", "policy"), [(Hold.ATTEMPT, EASED), (Hold.OPERATOR, os.SCHED_OTHER)]
)
async def test_worker_is_boosted_only_for_a_switchover_pause_and_restores_itself(
    tmp_path: Path, hold: Hold, policy: int
) -> None:
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, spec_of(4 << 20, Workload("wave")))
        worker = machine.vms[VM].worker
        assert worker is not None

        machine.vms.set_holds(VM, E, hold)
        await machine.wait_for(GuestPaused)

        async def has_it() -> bool | None:
            assert worker.pid is not None
            return os.sched_getscheduler(worker.pid) == policy or None

        assert await until("the worker has another policy", has_it)
