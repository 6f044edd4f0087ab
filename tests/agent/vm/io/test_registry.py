import asyncio
from pathlib import Path

import pytest

from agent.events import GuestPaused, GuestResumed, VmCreated, VmDestroyed, VmFailed
from protocol.names import Epoch, Fill, Hold, VmName, Workload
from tests.agent.io.machine import VM, E, spec_of, with_guest
from tests.support.agent.vm_registry import machine

BUSY = spec_of(16 << 20, Workload("uniform", 50_000_000), Fill.ZERO)
LARGE = spec_of(2 << 30, Workload("uniform"))


async def test_a_vm_is_created_observed_and_destroyed(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, BUSY)
        worker = host.vms[VM].worker
        assert worker is not None
        before = worker.bytes_written
        async with asyncio.timeout(10):
            while worker.bytes_written == before:  # noqa: ASYNC110 - a worker sets no event
                await asyncio.sleep(0)
        (seen,) = host.vms.observe()
        assert seen.running
        assert seen.dirty_bytes_per_s > 0, "the first look counts since the guest runs"

        await host.vms.destroy(VM)

        await host.wait_for(VmDestroyed)
        assert list(host.vms.observe()) == []
        assert not any(isinstance(event, VmFailed) for event in host.events)


async def test_an_idle_guest_is_observed_again_only_when_its_holds_or_the_lease_change(tmp_path):
    def observed():
        return [seen.running for seen in host.vms.observe(skip_unchanged=True)]

    async with machine(tmp_path) as host:
        await with_guest(host, spec_of(1 << 20, Workload("idle"), Fill.ZERO))
        async with asyncio.timeout(30):
            while observed():  # noqa: ASYNC110 - its worker exits without an event
                await asyncio.sleep(0)

        end_s = host.lease.end_s
        host.lease.end_s = 0.0
        assert observed() == [False]
        host.lease.end_s = end_s
        host.vms[VM].rate_start_s += 60  # as if it had resumed this very moment
        assert [seen.dirty_bytes_per_s for seen in host.vms.observe(skip_unchanged=True)] == [None]
        host.vms[VM].rate_start_s -= 120
        assert (observed(), observed()) == ([True], [])
        host.vms.set_holds(VM, E, Hold.OPERATOR)
        assert observed() == [False]


async def test_destroying_what_is_not_there_is_done_at_once(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        await host.vms.destroy(VM)
        assert (await host.wait_for(VmDestroyed)).vm == VM


async def test_a_vm_destroyed_while_it_is_filled_was_never_created(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        host.vms.create(VM, E, LARGE, Hold.NONE)
        async with asyncio.timeout(60):
            while (worker := host.vms[VM].worker) is None or not worker.filled_bytes:  # noqa: ASYNC110
                await asyncio.sleep(0)

        assert list(host.vms.observe()) == []
        host.vms.set_holds(VM, Epoch(4), Hold.OPERATOR)
        await host.vms.destroy(VM)

        await host.wait_for(VmDestroyed)
        assert host.vms.get(VM) is None
        assert not any(isinstance(event, VmCreated | VmFailed) for event in host.events)


async def test_destroy_all_during_creation_leaves_no_vm(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        for number in range(3):
            host.vms.create(VmName(f"vm{number}"), E, BUSY, Hold.NONE)
            await asyncio.sleep(0)

        await host.vms.destroy_all()

        assert list(host.vms.observe()) == []
        assert not any(isinstance(event, VmCreated) for event in host.events)


async def test_observe_skips_vm_that_is_being_destroyed(
    tmp_path: Path,
) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, BUSY)
        ending = asyncio.create_task(host.vms.destroy(VM))
        while not ending.done():
            host.vms.set_holds(VM, Epoch(4), Hold.OPERATOR)
            seen = list(host.vms.observe())
            await asyncio.sleep(0)
        await ending
        assert seen == []


async def test_vm_too_large_for_host_fails_with_reason(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        host.vms.create(VM, E, spec_of(8 << 40, Workload("idle")), Hold.NONE)
        assert "more memory than this machine has" in (await host.wait_for(VmFailed)).reason
        assert host.vms.get(VM) is None


async def test_a_worker_that_is_killed_fails_its_vm_alone(tmp_path: Path) -> None:
    other = VmName("web01")
    async with machine(tmp_path) as host:
        await with_guest(host, BUSY)
        host.vms.create(other, E, BUSY, Hold.NONE)
        await host.wait_for(VmCreated)
        worker = host.vms[VM].worker
        assert worker is not None
        assert worker.pid is not None

        host.warm.kill(worker.pid)

        assert "killed by SIGKILL" in (await host.wait_for(VmFailed)).reason
        assert [seen.vm for seen in host.vms.observe()] == [other]


async def test_failure_of_old_instance_is_not_reported_for_new_vm_of_same_name(
    tmp_path: Path,
) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, spec_of(256 << 20, Workload("uniform"), Fill.RANDOM))
        dead = host.vms[VM]
        assert dead.worker is not None
        assert dead.worker.pid is not None
        host.warm.kill(dead.worker.pid)
        async with asyncio.timeout(10):
            while not dead.is_ending:  # noqa: ASYNC110 - nothing is told until its memory is free
                await asyncio.sleep(0)

        await host.vms.destroy(VM)
        host.vms.create(VM, Epoch(4), BUSY, Hold.NONE)

        await host.wait_for(VmDestroyed)
        await host.wait_for(VmCreated)
        await asyncio.gather(*host.jobs)
        assert not any(isinstance(event, VmFailed) for event in host.events)
        assert host.vms[VM] is not dead


@pytest.mark.parametrize("workload", ["idle", "wave"])
async def test_holds_pause_with_the_first_and_resume_with_the_last(
    tmp_path: Path, workload: str
) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, spec_of(4 << 20, Workload(workload)))
        host.vms.set_holds(VM, E, Hold.ATTEMPT)
        assert (await host.wait_for(GuestPaused)).pause_s < 5
        host.vms.set_holds(VM, E, Hold.ATTEMPT | Hold.OPERATOR)
        host.vms.set_holds(VM, Epoch(4), Hold.OPERATOR)
        host.vms.set_holds(VM, Epoch(4), Hold.NONE)
        assert (await host.wait_for(GuestResumed)).vm == VM
        assert not any(isinstance(event, GuestPaused) for event in host.events)


async def test_guest_pauses_on_lease_expiry_and_resumes_on_renewal(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, BUSY)
        worker = host.vms[VM].worker
        assert worker is not None
        end_s, host.lease.end_s = host.lease.end_s, 0.0
        await asyncio.wait_for(worker.wait_paused(), 10)

        host.lease.end_s = end_s
        host.vms.wake_all()

        await asyncio.wait_for(worker.wait_resumed(), 10)
        assert worker.holds is Hold.NONE


async def test_throttle_is_not_inherited_by_recreated_vm(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, BUSY)
        worker = host.vms[VM].worker
        assert worker is not None
        host.vms.set_throttle(VM, 0.5)
        assert worker.throttle == 0.5

        await host.vms.destroy(VM)
        host.vms.set_throttle(VM, 0.5)
        host.vms.set_throttle(VmName("never-there"), 0.5)
        await host.wait_for(VmDestroyed)
        await with_guest(host, BUSY)

        again = host.vms[VM].worker
        assert again is not None
        assert again.throttle == 0.0


async def test_a_guest_without_a_process_can_be_throttled_like_any_other(tmp_path: Path) -> None:
    async with machine(tmp_path) as host:
        await with_guest(host, spec_of(4 << 20, Workload("idle")))

        for share in (0.99, 0.0):
            host.vms.set_throttle(VM, share)
            worker = host.vms[VM].worker
            assert worker is not None
            assert worker.throttle == share
