"""The replay of a guest finds its wrong pages, and no others."""

import contextlib
from dataclasses import replace

import pytest

from agent.guests.registers import STEPS
from agent.guests.writers import Writer
from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from lab.verify.recording.expected_memory import NotPredictable, compare_memory
from protocol.names import Fill, Workload
from protocol.workload import MEMORY_WORKLOADS
from tests.agent.io.machine import spec_of

SIZE = 2 << 20
PATTERNS = [name for name in MEMORY_WORKLOADS if name != "trace"]


@contextlib.contextmanager
def running(name):
    spec = replace(spec_of(SIZE, Workload(name)), fill=Fill.RANDOM)
    with contextlib.closing(VmMemory.create("vm", SIZE)) as memory:
        list(fill_memory(memory, spec.fill, spec.seed))
        guest = Writer(spec.workload, memory.array)
        guest.boot(spec.seed)
        for budget in range(150):
            guest.step(budget)
        yield memory, spec, guest


@pytest.mark.parametrize("name", PATTERNS)
def test_only_the_damaged_page_is_found_in_the_middle_of_a_step(name):
    with running(name) as (memory, spec, guest):
        counted = guest.steps
        guest.step(200)
        memory.array[0, STEPS] = counted
        memory.array[77] = 0

        assert compare_memory(memory.fd, spec).wrong == {77}


def test_every_page_of_a_wave_that_has_lost_a_write_is_found():
    with running("wave") as (memory, spec, _):
        memory.array[1:, 0] -= 1

        assert len(compare_memory(memory.fd, spec).wrong) == memory.pages - 1


def test_memory_of_a_service_is_not_predicted():
    with pytest.raises(NotPredictable):
        compare_memory(-1, spec_of(16 << 20, Workload("service")))
