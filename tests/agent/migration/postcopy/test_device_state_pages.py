"""Post-copy of a guest whose target loads a device state before the commit."""

import numpy as np

from agent.memory.page_runs import all_pages, no_runs
from agent.migration.postcopy import wire
from agent.migration.postcopy.scheduler import PageScheduler
from protocol.names import Fill, LinuxGuest, VmSpec
from protocol.workload import LINUX_WORKLOAD

SPEC = VmSpec(64 << 20, LINUX_WORKLOAD, Fill.ZERO, 1, guest=LinuxGuest())


def test_device_state_is_never_discarded():
    dirty = all_pages(SPEC.pages)

    late = wire.split_late_pages(dirty, no_runs(), SPEC, pages_max=0)

    assert late.to_send.numbers().tolist() == list(range(SPEC.ram_pages, SPEC.pages))
    assert late.absent.ends.tolist() == [SPEC.ram_pages]
    assert wire.pages_to_discard(dirty, SPEC).ends.tolist() == [SPEC.ram_pages]


def test_faults_of_the_load_are_served_before_the_bitmap():
    scheduler = PageScheduler(16, 4)
    scheduler.serves_early_faults = True

    scheduler.add_faults([9, 3, 9])
    assert scheduler.take().tolist() == [3, 9]
    assert len(scheduler.take()) == 0

    missing = np.isin(np.arange(16), [1, 2])
    scheduler.add_bitmap(0, np.packbits(missing).tobytes(), True)
    assert scheduler.take().tolist() == [1, 2]
    scheduler.add_faults([2])
    assert not scheduler.has_faults
