"""Saves the running VMs of a lab that stops, and resumes them when it starts again.

The lab's folder lists them in `resume.json`. The list is written before the first save, so that the
next start also repairs a stop that was interrupted. Only requests that an operator could make are
used, which is why this works on a running lab of an earlier release too.

All guests are paused before the first is saved, and all are loaded before the first runs. So the
members of a replicated service do not see each other time out, however long their files take.
"""

import asyncio
import contextlib
import json
import shutil
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING

from cli.errors import CliError, NoRoomToSave, RequestRefused
from cli.io.client import Client
from cli.paths import path
from cli.results import read_save_failure
from cli.save_room import has_memory, has_mostly_zeros, require_room
from lab.common.errors import CannotSave, LabError
from lab.common.polling import Poll
from lab.process.home import RESUME_LIST
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.io.atomic_file import replace_file
from protocol.io.os_errors import in_words
from protocol.json_text import parse_json

if TYPE_CHECKING:
    from protocol.api.vms import Vm

Note = Callable[[str], None]

FORMAT = 1
BUSY_TIMEOUT_S = 30.0
"""How long a VM gets to finish its start, its migration or another operation."""

SAVE_TIMEOUT_S = 1200.0
SHUTDOWN_TIMEOUT_S = 60
RESUME_TIMEOUT_S = 1200.0
OR_POWER_CUT = ". To give up their memory and their unwritten data, add --power-cut"

PASSING_REFUSALS = (
    ErrorCode.VM_BUSY,
    ErrorCode.VM_PENDING,
    ErrorCode.DISK_PENDING,
    ErrorCode.VOLUME_OFFLINE,
)


@dataclass(frozen=True, slots=True)
class KeptVm:
    """A VM that ran when its lab stopped, with what a save and a start would change."""

    guid: str
    is_paused: bool
    is_persistent: bool
    """False if its group's PersistentState is 0."""

    loss: str = ""
    """What became of the VM, if it could not be saved."""

    boots: bool = False
    """It was stopped without its memory on purpose."""

    always_starts: bool = False
    """Its start action is Start. Until it has resumed it has another, or it would run too soon."""


@dataclass(frozen=True, slots=True)
class _Guest:
    cluster: Client
    row: "Vm"

    @property
    def name(self) -> str:
        return self.row["name"]

    async def post(self, action: str, **body: int) -> None:
        """Make a request, and repeat it while it is refused for a state that passes."""
        where = path("vms", self.name, action)
        async for _ in Poll(BUSY_TIMEOUT_S):
            try:
                await self.cluster.post(where, body or None)
            except RequestRefused as refusal:
                if refusal.code not in PASSING_REFUSALS:
                    raise
            else:
                return
        await self.cluster.post(where, body or None)

    async def start(self, *, is_paused: bool) -> None:
        try:
            await self.post("start", paused=is_paused)
        except RequestRefused as refusal:
            if refusal.code != ErrorCode.BAD_REQUEST:
                raise
            await self.post("start")  # a stop is being undone on a lab of an earlier release

    async def wait(self, has_ended: Callable[["Vm"], bool], timeout_s: float) -> "Vm":
        """Return the VM's row once `has_ended`, or as it is after the timeout."""
        async for _ in Poll(timeout_s):
            row = await self.cluster.vm(self.name)
            if has_ended(row):
                break
        return row


def read_kept(folder: Path) -> dict[str, KeptVm]:
    try:
        data = parse_json((folder / RESUME_LIST).read_text(encoding="utf-8"))
        if data["format"] != FORMAT:
            raise ValueError(
                f"it has version {data['format']}, and this hvlab reads version {FORMAT}"
            )
        return {fields["guid"]: KeptVm(**fields) for fields in data["vms"]}
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, KeyError, TypeError) as exc:
        raise LabError(
            f"cannot read {folder / RESUME_LIST} ({in_words(exc)}): remove it, and resume the "
            "saved VMs with hvlab vm start"
        ) from exc


def _write_kept(folder: Path, kept: Collection[KeptVm]) -> None:
    if kept:
        data = {"format": FORMAT, "vms": [asdict(vm) for vm in kept]}
        replace_file(folder / RESUME_LIST, json.dumps(data, indent=1))
    else:
        (folder / RESUME_LIST).unlink(missing_ok=True)


async def _read_guests(api: Client) -> list[_Guest]:
    clusters = [api.for_cluster(row["name"]) for row in await api.get("/clusters")]
    return [_Guest(cluster, row) for cluster in clusters for row in await cluster.vms()]


async def _read_running(api: Client, dead_nodes: Collection[str]) -> list[_Guest]:
    guests = await _read_guests(api)
    return [each for each in guests if has_memory(each.row) and each.row["node"] not in dead_nodes]


def _obstacle(vm: "Vm") -> str:
    """Return why the VM cannot be saved now, or "" if it can."""
    if vm["attempt"] is not None:
        return "is migrating"
    if vm["storage_move"] is not None and vm["storage_move"]["outcome"] is None:
        return "is moving its storage"
    if vm["checkpoint_job"] is not None:
        return f"has a checkpoint job ({vm['checkpoint_job']})"
    if vm["power_state"] == "Running" or (vm["power_state"] == "Paused" and vm["paused"]):
        return ""
    return f"is {vm['power_state']}"


async def require_savable(api: Client, folder: Path, dead_nodes: Collection[str]) -> None:
    """Raise an error if a running VM cannot be saved. This changes nothing."""
    try:
        async for _ in Poll(BUSY_TIMEOUT_S):
            running = await _read_running(api, dead_nodes)
            for cluster in dict.fromkeys(each.cluster for each in running):
                await _require_quorum(cluster)
            blocked = [each for each in running if _obstacle(each.row)]
            # Only an operator brings back a node, a quorum or a disk.
            if not blocked or any(each.row["power_state"] == "Unknown" for each in blocked):
                break
    except CliError as error:
        raise CannotSave(
            f"nothing was stopped, because the cluster cannot be asked to save its VMs "
            f"({str(error).rstrip('.')}). Bring it back with "
            f"{advise('up --name', folder.name)} or {advise('fault heal --all')}{OR_POWER_CUT}"
        ) from error
    if blocked:
        states = ", ".join(f"{each.name} {_obstacle(each.row)}" for each in blocked)
        raise CannotSave(
            f"nothing was stopped, because not every VM can be saved now: {states}. Wait for that "
            f"to end, or end the lab's faults with hvlab fault heal --all{OR_POWER_CUT}"
        )
    await _require_room(folder, [each for each in running if not has_mostly_zeros(each.row)])


async def _require_quorum(cluster: Client) -> None:
    """Without it, the VMs' rows show what the nodes reported last."""
    row = await cluster.get("/cluster")
    if row["state"] == "Running" and not row["has_quorum"]:
        raise CliError(f"cluster {row['name']} has no quorum")


async def _require_room(folder: Path, guests: Sequence[_Guest]) -> None:
    free_bytes = shutil.disk_usage(folder).free
    for cluster in dict.fromkeys(each.cluster for each in guests):
        vms = [each.row for each in guests if each.cluster is cluster]
        await require_room(cluster, vms, free_bytes, OR_POWER_CUT)


async def save_vms(
    api: Client,
    folder: Path,
    note: Note,
    *,
    dead_nodes: Collection[str] = (),
    may_refuse: bool = False,
) -> list[str]:
    """Save every running VM, and shut down those that cannot be saved. Return a line for each.

    With `may_refuse`, a lack of room or a guest that cannot be shut down either is an error, and
    the VMs that were saved run again. Raises CliError if the cluster does not answer.
    """
    kept = read_kept(folder)
    tried: set[str] = set()
    all_losses: list[str] = []
    # The memory that the saves free can let a waiting VM start.
    while guests := [
        each for each in await _read_running(api, dead_nodes) if each.row["guid"] not in tried
    ]:
        tried.update(each.row["guid"] for each in guests)
        for guest in guests:
            if guest.row["wish"] == "on":
                kept[guest.row["guid"]] = await _describe(guest, kept.get(guest.row["guid"]))
        _write_kept(folder, kept.values())
        note(f"saving {', '.join(each.name for each in guests)}")
        await asyncio.gather(*(_pause(each) for each in guests if each.row["wish"] == "on"))
        reasons = await asyncio.gather(*map(_save, guests))
        unsaved = [(each, reason) for each, reason in zip(guests, reasons, strict=True) if reason]
        try:
            if may_refuse:
                await _require_room(folder, [each for each, _ in unsaved])
            losses = await asyncio.gather(
                *(_shut_down(each, reason, may_refuse) for each, reason in unsaved)
            )
        except (NoRoomToSave, CannotSave):
            await resume_vms(api, folder, note)
            raise
        for (guest, _), loss in zip(unsaved, losses, strict=True):
            if (guid := guest.row["guid"]) in kept:
                kept[guid] = replace(kept[guid], loss=loss)
        _write_kept(folder, kept.values())
        all_losses += losses
    return all_losses


async def stop_vms(api: Client, folder: Path) -> None:
    """Like `save_vms`, but the VMs boot when they are resumed. Raises LabError if one stays on.

    This is for copies that get other addresses, because a saved guest would keep its old one.
    """
    guests = await _read_running(api, dead_nodes=())
    _write_kept(folder, [replace(await _describe(each, None), boots=True) for each in guests])
    for guest in guests:
        # A Linux guest has data that is not on its disk yet.
        can_shut_down = guest.row["guest"] == "linux" and not guest.row["paused"]
        await guest.post("shut-down" if can_shut_down else "stop")
    for guest in guests:
        if has_memory(await guest.wait(lambda now: not has_memory(now), 2 * SHUTDOWN_TIMEOUT_S)):
            raise LabError(f"VM {guest.name} did not stop: see hvlab events")


async def _describe(guest: _Guest, earlier: KeptVm | None) -> KeptVm:
    """`earlier` is from an interrupted stop, which may have paused the VM and changed it."""
    is_persistent = True
    if guest.row["clustered"]:
        group = await guest.cluster.get(path("groups", guest.name))
        is_persistent = bool(group["settings"]["PersistentState"])
    return KeptVm(
        guid=guest.row["guid"],
        is_paused=guest.row["paused"] and (earlier is None or earlier.is_paused),
        is_persistent=is_persistent,
        always_starts=_always_starts(guest.row) or (earlier is not None and earlier.always_starts),
    )


def _always_starts(vm: "Vm") -> bool:
    return not vm["clustered"] and vm["start_action"] == "Start"


async def _pause(guest: _Guest) -> None:
    with contextlib.suppress(RequestRefused):  # it is paused already, or its save is refused too
        if _always_starts(guest.row):
            await guest.cluster.patch(path("vms", guest.name), {"start_action": "StartIfRunning"})
        await guest.cluster.post(path("vms", guest.name, "pause"))


async def _save(guest: _Guest) -> str:
    """Return why the VM was not saved, or "" if it has no memory any more."""
    if guest.row["wish"] != "on":  # somebody is stopping it already
        row = await guest.wait(lambda now: not has_memory(now), SAVE_TIMEOUT_S)
        return "it is still stopping" if has_memory(row) else ""
    try:
        await guest.post("save")
    except RequestRefused as refusal:
        is_off = not has_memory(await guest.cluster.vm(guest.name))
        return "" if is_off else str(refusal).rstrip(".")
    # A failed save sets the desired state to on again.
    row = await guest.wait(lambda now: not has_memory(now) or now["wish"] == "on", SAVE_TIMEOUT_S)
    if row["power_state"] == "Saved":
        return ""
    failure = await read_save_failure(guest.cluster.get, guest.name) if row["wish"] == "on" else ""
    return failure.rstrip(".") or "the save failed: see hvlab events"


async def _shut_down(guest: _Guest, reason: str, may_refuse: bool) -> str:
    """Have a guest that was not saved write its data to its disks. Return what became of it."""
    not_saved = f"{guest.name} could not be saved ({reason})"
    row = await guest.cluster.vm(guest.name)
    if not has_memory(row):  # its node has failed meanwhile
        return f"{not_saved}: its memory and its unwritten data are lost."
    try:
        if row["paused"]:
            await guest.post("resume")
        await guest.post("shut-down", timeout_s=SHUTDOWN_TIMEOUT_S)
    except RequestRefused as refusal:
        problem = str(refusal).rstrip(".")
        if may_refuse:
            raise CannotSave(
                f"the lab keeps running, because {not_saved} or shut down ({problem}). Correct "
                f"that{OR_POWER_CUT}"
            ) from refusal
    else:
        row = await guest.wait(lambda now: not has_memory(now), 2 * SHUTDOWN_TIMEOUT_S)
        problem = "it did not stop" if has_memory(row) else row["shutdown_failure"]
    if problem:
        return f"{not_saved} or shut down ({problem}): its memory and its unwritten data are lost."
    return f"{not_saved}, and was shut down: its disks are complete, but its memory is lost."


async def resume_vms(api: Client, folder: Path, note: Note) -> None:
    """Start the VMs that `save_vms` or `stop_vms` has listed. One that cannot start is named.

    The cluster should have settled, so that each VM returns to its own node.
    """
    if not (kept := read_kept(folder)):
        return
    guests = [each for each in await _read_guests(api) if each.row["guid"] in kept]

    async def take_step(step: Callable[[_Guest, KeptVm], Awaitable[None]], guest: _Guest) -> None:
        try:
            await step(guest, kept[guest.row["guid"]])
        except RequestRefused as refusal:
            again = advise("vm start", guest.name)
            note(f"warning: {guest.name} was not resumed. {refusal} Then run {again}.")

    for guest in guests:
        if loss := kept[guest.row["guid"]].loss:
            note(loss)
    await asyncio.gather(*(take_step(_start_paused, guest) for guest in guests))
    for guest in guests:  # one at a time, because polling takes processors from the loads
        await guest.wait(_has_started_or_waits, RESUME_TIMEOUT_S)
    for step in (_let_run, _restore_settings):
        await asyncio.gather(*(take_step(step, guest) for guest in guests))
    _write_kept(folder, ())


async def _start_paused(guest: _Guest, kept: KeptVm) -> None:
    row = await guest.wait(lambda now: now["state"] != "OfflinePending", SAVE_TIMEOUT_S)
    # Its saved state may have been discarded since, or the database replaced by a backup.
    if not (row["wish"] == "on" or row["saved"] or kept.loss or kept.boots):
        return
    with _unless_already(ErrorCode.VM_ON):  # an interrupted stop has not saved it
        await guest.start(is_paused=True)


async def _let_run(guest: _Guest, kept: KeptVm) -> None:
    row = await guest.cluster.vm(guest.name)
    if row["wish"] != "on" or row["state"] == "Failed":
        return
    if kept.is_paused:
        if row["state"] == "Online" and not row["paused"]:  # it has booted instead
            # Until its node has reported that it runs, a pause would seem complete at once.
            await guest.wait(lambda now: now["running"] or now["paused"], BUSY_TIMEOUT_S)
            with _unless_already(ErrorCode.VM_PAUSED):
                await guest.post("pause")
        return
    if row["state"] != "Online":  # it waits for memory or another VM, and is to run once it starts
        try:
            await guest.cluster.post(path("vms", guest.name, "start"))
        except RequestRefused as refusal:
            # Without a pause to lift, the answer is vm-on, or the obstacle that it waits for.
            if refusal.status != HTTPStatus.CONFLICT:
                raise
        if not (await guest.cluster.vm(guest.name))["paused"]:
            return
    with _unless_already(ErrorCode.NOT_PAUSED):
        await guest.post("resume")


async def _restore_settings(guest: _Guest, kept: KeptVm) -> None:
    if kept.always_starts:
        await guest.cluster.patch(path("vms", guest.name), {"start_action": "Start"})
    if not kept.is_persistent:
        settings = {"settings": {"PersistentState": 0}}
        await guest.cluster.patch(path("groups", guest.name), settings)


def _has_started_or_waits(vm: "Vm") -> bool:
    return vm["state"] != "OnlinePending" or bool(vm["reason"])


@contextlib.contextmanager
def _unless_already(code: ErrorCode) -> Iterator[None]:
    try:
        yield
    except RequestRefused as refusal:
        if refusal.code != code:
            raise
