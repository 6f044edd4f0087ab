"""`hvlab vm`: the VM lifecycle commands.

The submodules add settings, roles, virtual disks, save, storage migration, export and import.
"""

import enum
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from cli.command import api_command
from cli.commands.vm import adapters, drives, power, roles, save, settings, storage, transfer
from cli.commands.vm import disks as disk_commands
from cli.commands.vm.program_options import CapAdd, CommandLine, Env, Files, program_fields
from cli.commands.vm.setting_options import Given, parse_settings, setting_options
from cli.errors import EXIT_OK, RequestRefused, UsageError
from cli.listing import After, InState, Limit, Listing, OnNode, Pattern
from cli.paths import path
from cli.render import tables
from cli.results import MemoryWatch, OperationFailed, watch_memory
from cli.session import Command, Data, NoWait, Session, examples
from cli.waiting import wait_for_checkpoint_job, wait_for_vm
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.guest_ports import parse_ports
from protocol.names import PAGE_BYTES, Fill
from protocol.units import SECTOR_BYTES, format_size, parse_size
from protocol.vm_settings.table import GENERATED_SETTINGS
from protocol.workload import WORKLOADS, resolve_trace

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]
Compatible = Annotated[
    bool,
    typer.Option(
        "--compatible",
        help="Processor compatibility mode: expose only features common to all of the vendor's "
        "processors.",
    ),
]


class GuestKind(enum.Enum):
    """The values of `--guest`."""

    SYNTHETIC = "synthetic"
    LINUX = "linux"


class BootSource(enum.Enum):
    """The values of `--boot`."""

    KERNEL = "kernel"
    DISK = "disk"


vm = typer.Typer(no_args_is_help=True, help="Create and manage virtual machines.")


def request_body(
    name: str,
    memory: str,
    *,
    node: str | None = None,
    workload: str = "idle",
    fill: str = "random",
    seed: int | None = None,
    start: bool = True,
    volume: str | None = None,
    disks: list[str] | None = None,
    local: bool = False,
    disk_resource: str | None = None,
    switch: str | None = None,
    compatible: bool = False,
    ha: bool = True,
    guest: str = "synthetic",
    kernel: str | None = None,
    initrd: str | None = None,
    append: str | None = None,
    disk_image: str | None = None,
    boot: str | None = None,
) -> Data:
    """Build the request body for a new VM. Raises UsageError for invalid or conflicting options."""
    try:
        memory_bytes = parse_size(memory, PAGE_BYTES)
        workload = resolve_trace(workload, Path())
        sizes = [parse_size(size, SECTOR_BYTES) for size in disks or ()]
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    if local and volume is not None:
        raise UsageError("--local cannot be combined with --volume, which says where the files go")
    if disk_resource is not None and (local or volume is not None):
        raise UsageError("--disk-resource cannot be combined with --volume or --local")
    if guest != "linux" and any(value is not None for value in (kernel, initrd, append)):
        raise UsageError("--kernel, --initrd and --append need --guest linux")
    if guest != "linux" and (disk_image or boot):
        raise UsageError("--disk-image and --boot need --guest linux")
    if guest == "linux" and workload != "idle":
        raise UsageError("--workload is for synthetic guests: a Linux guest runs its own programs")
    body = {
        "name": name,
        "guest": None if guest == "synthetic" else guest,
        "kernel": kernel,
        "initrd": initrd,
        "append": append,
        "disk_image": disk_image,
        "boot": boot,
        "volume": volume,
        "disk_resource": disk_resource,
        "disks": sizes or None,
        "local": local or None,
        "memory": memory_bytes,
        "node": node,
        "workload": workload,
        "switch": switch,
        "compatible": compatible or None,
        "ha": None if ha else False,
        "fill": fill,
        "seed": seed,
        "start": start,
    }
    return {key: value for key, value in body.items() if value is not None}


async def _prepare_linux_image(session: Session) -> None:
    """Build the image on first use. A node would too, but silently, and may have no network."""
    if any(row.get("linux_guests") for row in await session.api.nodes()):
        await session.require_linux_image()


async def report(watch: MemoryWatch, name: str, state: str | None, done: str) -> int:
    """Wait for `state`, if given, then print the VM's current state."""
    session = watch.session
    row = await (wait_for_vm(session, name, state) if state else session.api.vm(name))
    where = f" on {row['node']}" if row.get("node") else ""
    files = f", with its files on {row['home']}" if row.get("home") else ""
    lines = [f"{name} {done}: {row['state']}{where}{files}."]
    if state == "Offline" and row.get("saved"):
        lines.append(f"It keeps its saved state: {advise('vm discard-state', name)} discards that.")
    return await watch.show(row, lambda: lines)


@vm.command(
    epilog=examples(
        "hvlab vm create app01 --memory 512MiB",
        "hvlab vm create db01 --memory 128MiB --node node1 --fill files "
        "--workload hotspot:rate=50MB/s,set=64MiB",
        "hvlab vm create web03 --guest linux --memory 256MiB",
        "hvlab vm create books --memory 64MiB --volume Volume1 --disk 256MiB",
        "hvlab vm create sql02 --memory 64MiB --disk-resource 'Cluster Disk 3' --disk 64MiB",
        "hvlab vm create scratch --memory 64MiB --node node1 --local",
        "hvlab vm create web02 --memory 64MiB --no-ha",
    )
)
@api_command
@setting_options(GENERATED_SETTINGS)
def create(
    name: Name,
    memory: Annotated[str, typer.Option(metavar="SIZE", help="Memory size, such as 1GiB.")],
    node: Annotated[
        str | None,
        typer.Option(metavar="NODE", help="Node to run on. Default: chosen automatically."),
    ] = None,
    workload: Annotated[
        str,
        typer.Option(
            metavar="SPEC",
            help="Guest workload, such as hotspot:rate=50MB/s,set=64MiB or trace:FILE,speed=2. "
            "Join several with +, as in service+hotspot+ledger. "
            f"Kinds: {', '.join(WORKLOADS)}.",
        ),
    ] = "idle",
    fill: Annotated[
        Fill,
        typer.Option(
            metavar="KIND",
            help=f"Initial contents of the VM's memory: {', '.join(kind.value for kind in Fill)}.",
        ),
    ] = Fill.RANDOM,
    guest: Annotated[
        GuestKind,
        typer.Option(
            metavar="KIND",
            help="What the VM runs: synthetic (a workload) or linux (a real Linux under QEMU).",
        ),
    ] = GuestKind.SYNTHETIC,
    kernel: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            resolve_path=True,
            help="Kernel for a Linux guest, at the same path on every node. Default: the built-in "
            "image's.",
        ),
    ] = None,
    initrd: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            resolve_path=True,
            help="Initramfs for a Linux guest. Default: the built-in image's, or none with "
            "--kernel.",
        ),
    ] = None,
    append: Annotated[
        str | None, typer.Option(metavar="TEXT", help="More kernel arguments for a Linux guest.")
    ] = None,
    disk_image: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            resolve_path=True,
            help="Copy this raw image or fixed VHD to a Linux guest's disk. --disk can make the "
            "disk larger.",
        ),
    ] = None,
    boot: Annotated[
        BootSource | None,
        typer.Option(
            metavar="SOURCE",
            help="How a Linux guest boots: kernel, or disk (by its boot loader). Default: kernel.",
        ),
    ] = None,
    container_image: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Run this image, a file from docker save or podman save, in a Linux guest.",
        ),
    ] = None,
    env: Env = None,
    command_line: CommandLine = None,
    files: Files = None,
    cap_add: CapAdd = None,
    port: Annotated[
        list[str] | None,
        typer.Option(
            metavar="N",
            help="Make this TCP port of a Linux guest reachable. Can be repeated. Default: the "
            "image's exposed ports.",
        ),
    ] = None,
    seed: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            help="Seed for the memory contents and the guest's writes. Default: chosen by the "
            "cluster.",
        ),
    ] = None,
    volume: Annotated[
        str | None,
        typer.Option(
            metavar="VOLUME",
            help="Shared volume for the VM's files, or a folder of a node, such as hv1:/VMs. "
            "Default: the volume with the most free space.",
        ),
    ] = None,
    disk: Annotated[
        list[str] | None,
        typer.Option(metavar="SIZE", help="Add a virtual disk of this size. Can be repeated."),
    ] = None,
    dynamic_disks: Annotated[
        bool,
        typer.Option("--dynamic-disks", help="Make each --disk take space only as it is written."),
    ] = False,
    parent: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PATH",
            help="Add a differencing disk of this disk, before any --disk. Can be repeated.",
        ),
    ] = None,
    disk_resource: Annotated[
        str | None,
        typer.Option(
            metavar="DISK",
            help="Store the VM on this disk from Available Storage, which then moves with it, "
            "instead of on a shared volume.",
        ),
    ] = None,
    switch: Annotated[
        str | None,
        typer.Option(metavar="SWITCH", help="Virtual switch to connect the VM to. Default: none."),
    ] = None,
    iso: Annotated[
        str | None, typer.Option(metavar="FILE", help=f"Add a DVD drive. {drives.ISO_HELP}")
    ] = None,
    compatible: Compatible = False,
    local: Annotated[
        bool,
        typer.Option(
            "--local",
            help="Keep the VM and its disks on its node. It is then not highly available.",
        ),
    ] = False,
    no_ha: Annotated[
        bool,
        typer.Option(
            "--no-ha", help="Create no cluster group. The VM stays on its node until vm make-ha."
        ),
    ] = False,
    off: Annotated[bool, typer.Option("--off", help="Create the VM without starting it.")] = False,
    no_wait: NoWait = False,
    **stored_settings: Given,
) -> Command:
    """Create a VM, start it, and wait until it is Online.

    If the cluster has shared volumes, the VM's files go on one of them, because a VM outside shared
    storage is not highly available.
    """
    if container_image is not None:
        guest = GuestKind.LINUX
    body = request_body(
        name,
        memory,
        node=node,
        workload=workload,
        fill=fill.value,
        seed=seed,
        start=not off,
        volume=volume,
        disks=disk,
        local=local,
        disk_resource=disk_resource,
        switch=switch,
        compatible=compatible,
        ha=not no_ha,
        guest=guest.value,
        kernel=None if kernel is None else str(kernel),
        initrd=None if initrd is None else str(initrd),
        append=append,
        disk_image=None if disk_image is None else str(disk_image),
        boot=None if boot is None else boot.value,
    )
    body |= {} if iso is None else {"iso": drives.iso_path(iso)}
    body |= parse_settings(stored_settings)
    body |= {"disk_kind": "dynamic"} if dynamic_disks else {}
    body |= {"parents": parent} if parent else {}
    body |= program_fields(env, command_line or None, files, cap_add)
    try:
        body |= {"ports": parse_ports(port)} if port else {}
    except ValueError as error:
        raise UsageError(str(error)) from None

    async def command(session: Session) -> int:
        if files:
            body["files"] = session.pack_files(body["files"])
        if container_image is not None:
            body["container_image"] = session.convert_container_image(container_image)
        if guest is GuestKind.LINUX and not (kernel or boot is BootSource.DISK):
            await _prepare_linux_image(session)
        async with watch_memory(session, off or no_wait, group=name) as watch:
            await session.api.post("/vms", body)
            done = f"was created with {format_size(body['memory'])} of memory"
            return await report(watch, name, None if off or no_wait else "Online", done)

    return command


@vm.command(
    "list",
    epilog=examples(
        "hvlab vm list",
        "hvlab vm list --node node1 --state Failed",
        "hvlab vm list 'web*' --limit 50",
        "hvlab vm list --json",
    ),
)
@api_command
async def list_all(
    session: Session,
    pattern: Pattern = None,
    on_node: OnNode = None,
    state: InState = None,
    limit: Limit = None,
    after: After = None,
) -> int:
    """List all VMs."""
    return await Listing("/vms", "VMs", tables.vms).show(
        session, limit=limit, name=pattern, node=on_node, state=state, after=after
    )


@vm.command(epilog=examples("hvlab vm show sql01", "hvlab vm show sql01 --json"))
@api_command
async def show(session: Session, name: Name) -> int:
    """Show a VM's configuration and its guest's activity."""
    row = await session.api.vm(name)
    addresses = session.api.compose_addresses(row["name"]) if row.get("proxied") else None
    if addresses is None:
        session.show(row, lambda: [tables.vm(row)])
    else:
        data = {**row, "compose": asdict(addresses)}
        session.show(data, lambda: [tables.vm(row, addresses.rows(row.get("ports", ())))])
    return EXIT_OK


async def start_or_stop(
    session: Session, name: str, action: str, already_code: str, state: str | None, **body: bool
) -> int:
    """Start or stop a VM. Idempotent: the error code `already_code` counts as success."""
    done = "was started" if action == "start" else "was stopped"
    async with watch_memory(session, state is None, group=name) as watch:
        try:
            await session.api.post(path("vms", name, action), body or None)
        except RequestRefused as exc:
            if exc.code != already_code:
                raise
            done = f"is already {already_code.removeprefix('vm-')}"
        return await report(watch, name, state, done)


@vm.command(epilog=examples("hvlab vm start sql01"))
@api_command
async def start(
    session: Session,
    name: Name,
    paused: Annotated[
        bool,
        typer.Option("--paused", help="Load a saved VM, but keep it paused."),
    ] = False,
    no_wait: NoWait = False,
) -> int:
    """Start a VM and wait until it is Online. Does nothing if it is already running."""
    body = {"paused": True} if paused else {}
    state = None if no_wait else "Online"
    return await start_or_stop(session, name, "start", "vm-on", state, **body)


@vm.command(epilog=examples("hvlab vm stop sql01"))
@api_command
async def stop(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Turn a VM off and wait until it is Offline. Its memory contents are lost."""
    return await start_or_stop(session, name, "stop", "vm-off", None if no_wait else "Offline")


@vm.command(epilog=examples("hvlab vm delete sql01", "hvlab vm delete sql01 --keep-disks"))
@api_command
async def delete(
    session: Session,
    name: Name,
    keep_disks: Annotated[
        bool,
        typer.Option("--keep-disks", help="Detach its virtual disks instead of deleting them."),
    ] = False,
) -> int:
    """Delete a VM that is off, with its files."""
    url = path("vms", name) + ("?keep_disks=true" if keep_disks else "")
    try:
        await session.api.delete(url)
    except RequestRefused as refusal:
        if refusal.code != ErrorCode.PARTLY_DONE or not await _wait_for_merge(session, name):
            raise
        await session.api.delete(url)
    session.show({"name": name, "deleted": True}, lambda: [f"{name} was deleted."])
    return EXIT_OK


async def _wait_for_merge(session: Session, vm: str) -> bool:
    """Wait for a merge that has outlasted the request to delete its VM. Return whether one has."""
    job = (await session.api.get(path("vms", vm, "checkpoints")))["job"]
    if job is None:
        return False
    tree = await wait_for_checkpoint_job(session, vm, job["job"], "merged")
    if reason := tree["last_job"]["reason"]:
        message = f"VM {vm} was not deleted, because its checkpoints were not merged: {reason}"
        raise OperationFailed(ErrorCode.PARTLY_DONE, message)
    return True


def add_to(app: typer.Typer) -> None:
    settings.add_to(vm)
    roles.add_to(vm)
    disk_commands.add_to(vm)
    drives.add_to(vm)
    adapters.add_to(vm)
    storage.add_to(vm)
    save.add_to(vm)
    power.add_to(vm)
    transfer.add_to(vm)
    app.add_typer(vm, name="vm")
    app.add_typer(disk_commands.vhd, name="vhd")
