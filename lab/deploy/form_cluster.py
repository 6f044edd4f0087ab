"""Bring up a lab from a topology: start the processes, form the cluster and start the VMs."""

import contextlib
from collections.abc import AsyncIterator, Callable

from cli.io.client import Client
from lab.common.errors import LabError, UnknownFabric
from lab.deploy import in_use
from lab.deploy.capacity import find_overload
from lab.deploy.fabrics import FABRICS
from lab.deploy.launch import Programs
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Note, Provisioner
from lab.deploy.settling import until_new_lab_settled
from lab.deploy.supervisor import start_lab, stop_lab
from lab.net.fabric.layout import COMPOSE
from lab.process.home import PROVISIONING, Home, LabRecord, find_record, locked
from lab.process.interrupts import uninterrupted
from lab.process.procfs import machine_memory_bytes
from lab.topology.checks import check_machine
from lab.topology.topology import Topology
from lab.topology.unemulated import require_emulated


async def bring_up(
    topology: Topology,
    home: Home,
    fabric: str,
    note: Note,
    programs: Programs | None = None,
    *,
    fresh: bool = False,
    on_checked: Callable[[], None] = lambda: None,
) -> LabRecord:
    """Start a new lab, form its cluster and create its VMs. On failure, tear everything down.

    With `fresh`, an existing lab of that name is removed first. `on_checked` is called once the
    lab's folder is this call's own.
    """
    if fabric == COMPOSE:
        raise UnknownFabric(
            f"the {COMPOSE} fabric is only for temporary labs: start a persistent container lab "
            "with make compose-up, and generate its file with hvlab topology compose"
        )
    if fabric not in FABRICS:
        known = ", ".join(name for name in FABRICS if name != COMPOSE)
        raise UnknownFabric(f"unknown fabric {fabric!r}: choose one of {known}")
    networks = FABRICS[fabric]()
    overload = find_overload(topology, fabric)
    if overload is not None and overload.is_fatal:
        raise LabError(overload.message)

    if fresh:
        await _discard(topology, home, networks.name)
    marker, held = home.folder(topology.name) / PROVISIONING, contextlib.ExitStack()

    def allowed() -> None:
        on_checked()
        held.enter_context(locked(marker))  # tells a second `up` that this one is still at work
        count = len(topology.all_coordinators)
        coordinators = "a coordinator" if count == 1 else f"{count} coordinators"
        san = "" if topology.san is None else "a SAN, "
        nodes = _several(len(topology.nodes), "node")
        note(f"{topology.name}: starting {san}{coordinators} and {nodes}")
        if overload is not None:
            note(f"{topology.name}: {overload.message}")

    with held:
        record = await start_lab(
            topology, home, networks, programs or Programs(), on_checked=allowed
        )
        async with stop_on_failure(record, home):
            api = Client(await leading_api(record))
            luns = record.san.ready["luns"] if record.sans else {}
            await Provisioner(api, topology, note, record.state_dir, luns).provision()
            await until_new_lab_settled(api, topology.name, note)
            in_use.mark_existing(record.state_dir, in_use.parts_of_lab(record.state_dir, topology))
        marker.unlink()
    return record


async def _discard(topology: Topology, home: Home, fabric: str) -> None:
    """Remove the lab that has the topology's name, unless the new one cannot start anyway."""
    require_emulated(topology, fabric)
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    with home.reserved(topology.name) as folder:
        if (record := find_record(folder)) is not None:
            await stop_lab(record)
        home.remove(topology.name)


def _several(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


@contextlib.asynccontextmanager
async def stop_on_failure(record: LabRecord, home: Home) -> AsyncIterator[None]:
    """Stop the lab and keep only its logs if the body fails or is cancelled."""
    try:
        yield
    except BaseException as exc:
        logs = home.failed_logs(record.name)
        with uninterrupted():
            keep_logs(record, home)
            await stop_lab(record)
        if isinstance(exc, Exception):
            exc.add_note(f"logs: {logs}")
        raise


def keep_logs(record: LabRecord, home: Home) -> None:
    """Move the logs to the directory for failed starts. Open log files remain writable."""
    home.save_logs(record.name, record.state_dir / "logs")
