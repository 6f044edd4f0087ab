"""Migrate a QEMU guest over the link between the two nodes of a netns lab."""

import contextlib
from dataclasses import replace

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from lab.bench.experiment.case import Case
from lab.bench.experiment.qemu.driver import NodePair, measure_migration
from lab.bench.experiment.qemu.guests import Qemu
from lab.bench.experiment.qemu.qmp import QemuLoad
from lab.bench.experiment.testbed import NODES, Measurement, NotAvailable, Testbed
from lab.bench.migration.comparison_runner import SEED, qemu_config
from protocol.names import Fill
from protocol.workload import parse_workload

NETWORK = "migration"


async def measure_qemu(
    testbed: Testbed, case: Case, post_copy_after: int | None = None
) -> Measurement:
    folder = testbed.folder / "qemu"
    qemu = Qemu.locate(folder)
    await testbed.clear()
    cluster = await testbed.start()
    source, target = (cluster.lab.node(name) for name in NODES)
    address = (await cluster.api.node(target.name))["addresses"][NETWORK]
    nodes = NodePair(source.process, target.process, address)
    guest = parse_workload(case.workload)
    load = QemuLoad(guest.rate_bytes_per_s, guest.set_bytes, is_uniform=True)
    with contextlib.closing(VmMemory.create("bench-content", case.memory_bytes)) as content:
        for _ in fill_memory(content, Fill.RANDOM, SEED):
            pass
        config = replace(qemu_config(case), post_copy_after=post_copy_after)
        with contextlib.suppress(NotAvailable):  # QEMU 7 sometimes loses its guest
            return await measure_migration(qemu, config, load, content, folder, nodes)
        return await measure_migration(qemu, config, load, content, folder, nodes)
