"""A worker takes a new specification, whether its guest runs or not."""

import contextlib
from dataclasses import replace

import pytest

from agent.events import VmFailed
from agent.guests.writers import check_wave
from agent.vm.spec_events import ApplySpec, SpecApplied
from lab.common.polling import Poll
from protocol.names import Fill, Hold, Workload
from tests.agent.io.machine import VM, E, spec_of, with_guest
from tests.support.agent.vm_registry import machine


@pytest.mark.parametrize("workload", ["uniform", "idle"])
@pytest.mark.parametrize("holds", [Hold.NONE, Hold.OPERATOR])
async def test_new_specification_is_applied(tmp_path, workload, holds):
    spec = spec_of(1 << 20, Workload(workload), Fill.ZERO)
    async with machine(tmp_path) as host:
        await with_guest(host, spec)
        host.vms.set_holds(VM, E, holds)

        host.vms.apply_spec(ApplySpec(VM, 1, replace(spec, switch="Other")))

        assert await host.wait_for(SpecApplied) == SpecApplied(VM, 1)
        assert host.vms[VM].spec.switch == "Other"


async def test_resized_memory_keeps_its_content_and_its_dirty_tracking(tmp_path):
    spec = spec_of(1 << 20, Workload("wave"), Fill.ZERO)
    async with machine(tmp_path) as host:
        await with_guest(host, spec)
        vm = host.vms[VM]
        for revision, size in enumerate((8 << 20, 3 << 20)):
            resized = replace(spec, memory_bytes=size, booted_bytes=spec.memory_bytes)
            host.vms.apply_spec(ApplySpec(VM, revision, resized, hot_plug_epoch=E))
            assert await host.wait_for(SpecApplied) == SpecApplied(VM, revision)
            assert vm.memory.pages == resized.pages

        with contextlib.closing(vm.worker.tracker()) as tracker:
            tracker.begin()
            async for _ in Poll(30, 0.01):
                if 0 in tracker.scan().numbers():
                    break
            assert tracker.collect().numbers().max() < spec.pages
        host.vms.set_holds(VM, E, Hold.OPERATOR)
        await vm.worker.wait_paused()
        assert check_wave(vm.memory.array) is None


async def test_renamed_guest_fails_under_its_new_name(tmp_path):
    async with machine(tmp_path) as host:
        await with_guest(host, spec_of(1 << 20, Workload("wave"), Fill.ZERO))

        host.vms.rename(VM, "web")
        host.vms["web"].worker.fail("a test")

        assert (await host.wait_for(VmFailed)).vm == "web"
        assert host.vms.get("web") is None
