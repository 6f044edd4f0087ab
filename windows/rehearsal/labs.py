"""The labs of a rehearsal: light, with short timers, and each in a home of its own.

A lab keeps its topology's name, which scripts use as the cluster's. Its own home keeps it apart
from the user's labs, and from the other labs of that name.
"""

import contextlib
import itertools
import math
import os
import shutil
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

from cli.io.client import Client
from cli.io.event_loop import run
from coordinator.vms.load import BYTES_PER_PROCESSOR_S
from lab.common.errors import LabError
from lab.deploy.capacity import check_heartbeat_load, find_overload, usable_processors
from lab.deploy.cluster import ANY_PORT, Cluster, prepare_linux_guests
from lab.deploy.copying import start_copy
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Provisioner
from lab.deploy.settling import until_new_lab_settled
from lab.deploy.supervisor import start_lab, stop_lab
from lab.faults.condition import apply_faults
from lab.process.home import Home, locked
from lab.process.interrupts import uninterrupted
from lab.process.procfs import machine_memory_bytes, with_variable
from lab.process.spawn import kill
from lab.process.watchdog import use_watchdog
from lab.topology.checks import check_machine
from lab.topology.topology import Timing, Topology, Vm
from lab.verify.scenarios.live.speed import faster_topology
from protocol.workload import MEMORY_WORKLOADS, SERVICE_BYTES_MIN, rate_bytes_per_s, uses_disk
from windows.pwsh.io.build import require_modules
from windows.pwsh.io.launch import prepare
from windows.rehearsal.template import Template

SPEED = 60
"""Divides timers such as the four minutes for which VMs wait for an isolated node."""

QUICK = Timing.model_validate({"delay": "500ms", "threshold": 6})
PATIENT = Timing.model_validate({"delay": "1s", "threshold": 10})
QUICK_PROCESSORS_MAX = 0.1
"""What quick heartbeats may cost. Their number grows with the square of the nodes."""

IN_USE_BYTES = 2 * 2**20
SLOW_IN_USE_BYTES = 16 * 2**20
"""For a VM whose migration must last: there is a lowest rate."""

LABS_MAX = 8
PROGRAM_BYTES, PWSH_BYTES = 60 * 2**20, 400 * 2**20
API_TIMEOUT_S = 10.0
GRACE = "QuorumGraceTime"
HOMES = "rehearsals"


def shortened(topology: Topology, *, is_patient: bool, slow_vm: str = "") -> Topology:
    """Return the topology of a case's lab. A patient one has leases that outlast a busy machine."""
    faster = faster_topology(topology, SPEED)
    # Guests must survive a short loss of quorum, as they would on the real cluster.
    properties = {key: value for key, value in faster.properties.items() if key != GRACE}
    if GRACE in topology.properties:
        properties[GRACE] = topology.properties[GRACE]
    vms = {
        name: _lightened(vm, SLOW_IN_USE_BYTES if name == slow_vm else IN_USE_BYTES)
        for name, vm in faster.vms.items()
    }
    quick = faster.model_copy(
        update={
            "timing": QUICK,
            "properties": properties,
            "vms": vms,
            "relay": bool(topology.condition.failed_links),
        }
    )
    if is_patient or check_heartbeat_load(quick, QUICK_PROCESSORS_MAX):
        return quick.model_copy(update={"timing": PATIENT})
    return quick


def _lightened(vm: Vm, in_use_bytes: int) -> Vm:
    """A guest keeps its size and the load that it reports, but has only a few pages to migrate.

    One that writes its disk is left alone, because a script can see the file grow.
    """
    workload, settings = vm.parsed_workload, dict(vm)
    if vm.guest != "synthetic" or settings["dynamic_memory"]:
        return vm
    if uses_disk(workload) or workload.trace:
        return vm
    changes: dict[str, object] = {"fill": "random"}
    if workload.name == "service":
        in_use_bytes = max(in_use_bytes, SERVICE_BYTES_MIN)
    if (writer := workload.parts[-1]).name in MEMORY_WORKLOADS:
        busy_processors = min(1.0, rate_bytes_per_s(writer) / BYTES_PER_PROCESSOR_S)
        percent = math.ceil(100 * busy_processors / settings["processor_count"])
        changes["workload"] = "service" if workload.name == "service" else "idle"
        changes["processor_demand"] = settings["processor_demand"] or percent
    return vm.model_copy(update={**changes, "memory_in_use": min(vm.memory, in_use_bytes)})


def count_fitting(topology: Topology) -> int:
    """Return how many labs can run side by side. Raises LabError if not even one fits."""
    lab, memory_bytes = shortened(topology, is_patient=False), machine_memory_bytes()
    if refusal := check_machine(lab, memory_bytes):
        raise LabError(refusal)
    if (overload := find_overload(lab, ANY_PORT.name)) and overload.is_fatal:
        raise LabError(overload.message)
    processors = usable_processors()
    # More than processors, because a lab spends most of its time waiting for leases.
    for count in range(min(LABS_MAX, 2 * int(processors) + 1), 1, -1):
        for_vms = memory_bytes // 2 // count - PWSH_BYTES - PROGRAM_BYTES * len(lab.nodes)
        if not (check_machine(lab, for_vms) or check_heartbeat_load(lab, processors / 2 / count)):
            return count
    return 1


def prepare_machine(topology: Topology, note: Callable[[str], None]) -> None:
    """Install and build what the labs need, while no lab depends on this process to answer."""
    release = topology.personality if topology.strict else ""
    launch = prepare("", strict_release=release)
    require_modules(launch.program, Path(launch.env["DOTNET_STARTUP_HOOKS"]), release)
    if any(vm.needs_linux_image for vm in topology.vms.values()):
        prepare_linux_guests(note)


@contextlib.contextmanager
def private_homes(user_home: Home, count: int) -> Iterator[list[Home]]:
    """Yield empty homes.

    If this process is killed, a watchdog ends what runs in them. The next rehearsal removes the
    files.
    """
    folder = user_home.root / HOMES
    for private in (user_home.root, folder):
        user_home.make_private_dir(private)
    with use_watchdog(), contextlib.ExitStack() as locks:
        homes: list[Home] = []
        for number in itertools.count():
            lock = folder / f"{number}.lock"
            if len(homes) == count and not lock.exists():
                break
            with contextlib.ExitStack() as attempt:
                if attempt.enter_context(locked(lock, wait=False)):
                    home = Home(folder / str(number), logs_in=user_home)
                    run(_clear(home))
                    if len(homes) < count:
                        homes.append(home)
                        locks.push(attempt.pop_all())
        try:
            yield homes
        finally:
            with uninterrupted():
                for home in homes:
                    run(_clear(home))


@contextlib.asynccontextmanager
async def new_cluster(
    topology: Topology, home: Home, template: Template | None = None
) -> AsyncIterator[Cluster]:
    """Like `running_cluster`, but Ctrl-C is not ignored meanwhile: some lab is always stopping."""
    try:
        yield await start_cluster(topology, home, template)
    finally:
        await _clear(home)


async def start_cluster(
    topology: Topology, home: Home, template: Template | None = None
) -> Cluster:
    """Provision a lab in place of what the home has, or copy `template`. The caller clears it."""
    await _clear(home)
    if template is None:
        record = await start_lab(topology, home, ANY_PORT)
    else:
        record = await start_copy(template.folder, topology, home, ANY_PORT)
    cluster = Cluster(record, Client(await leading_api(record), timeout_s=API_TIMEOUT_S))
    if template is None:
        luns = record.san.ready["luns"] if record.sans else {}
        await Provisioner(cluster.api, topology, lambda _: None, record.state_dir, luns).provision()
        await until_new_lab_settled(cluster.api, topology.name)
    else:
        await template.restore(cluster, topology)
    await apply_faults(record, topology)
    return cluster


async def _clear(home: Home) -> None:
    if not home.root.exists():
        return
    await kill_scripts(home)  # first, because one of them may be about to start a node
    for record in home.labs():
        await stop_lab(record, timeout_s=0.0)
    shutil.rmtree(home.root, ignore_errors=True)


async def kill_scripts(home: Home) -> None:
    """Kill what writes to a journal in this home: the script, its daemons, and WinRM commands."""
    prefix = f"{home.root}{os.sep}"
    await kill(with_variable("HVLAB_JOURNAL", lambda journal: journal.startswith(prefix)))
