"""Migrate a QEMU guest over the link between the two nodes of a netns lab."""

import contextlib
from dataclasses import replace

from lab.bench.experiment.case import Case
from lab.bench.experiment.qemu.cases import guest_memory
from lab.bench.experiment.qemu.driver import NodePair, measure_migration
from lab.bench.experiment.qemu.guests import Qemu
from lab.bench.experiment.qemu.settings import qemu_config, qemu_load
from lab.bench.experiment.testbed import NODES, Measurement, NotAvailable, Testbed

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
    case = replace(case, qemu="minimal")
    load = qemu_load(case)
    with guest_memory(case) as content:
        config = replace(qemu_config(case), post_copy_after=post_copy_after)
        with contextlib.suppress(NotAvailable):  # QEMU 7 sometimes loses its guest
            return await measure_migration(qemu, config, load, content, folder, nodes)
        return await measure_migration(qemu, config, load, content, folder, nodes)
