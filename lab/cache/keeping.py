"""Stores a lab whose set-up has ended, and starts a copy of a stored lab.

Both stop and resume a lab as `hvlab down --keep` and `hvlab up` do. The guests' clocks and random
numbers are treated as in a reset between tests.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from cli.errors import NoRoomToSave
from lab.cache import archive, entries
from lab.cache.conditions import Conditions, SetUp
from lab.cache.entries import Damaged, Entry, Manifest
from lab.common.errors import LabError
from lab.deploy import kept_vms, supervisor
from lab.deploy.copying import NOT_DATA
from lab.deploy.settling import api_of, until_settled
from lab.faults.guest_resets import Clocks, after_restore, before_restore, prepare_guests
from lab.net.loopback.fabric import has_listener_near
from lab.process.home import RESUME_LIST, TEMPORARY_COPY, Home, LabRecord, find_record
from lab.topology.topology import Topology, dump_topology
from protocol.api.vms import Vm
from protocol.io.os_errors import in_words

Resume = Callable[[], Awaitable[LabRecord]]
"""Starts the programs of the stopped lab."""

API_TIMEOUT_S = 30.0
HELD_LIST = f"{RESUME_LIST}.held"
"""Under this name, the start leaves the VMs saved until their guests' clocks are held."""

KEPT_FILES = ("lab.json", HELD_LIST, TEMPORARY_COPY, "ssh-key", "ssh-key.pub")
"""The guests have the ssh key in their memory. Each start creates the other secrets anew."""

FIRST_RUN = "no lab is kept for this set-up"
ADDRESSES_IN_USE = "another lab is using the addresses of the kept one"


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    set_up: SetUp
    topology: Topology
    fabric: str
    home: Home
    resume: Resume

    def conditions(self) -> Conditions:
        return Conditions(self.set_up, self.topology, self.fabric)


class NotRestored(LabError):
    """There is no usable entry. The message says why."""


async def restore(request: Request) -> LabRecord:
    """Start a copy of an entry that is not stale. Raises NotRestored, and then leaves no lab."""
    try:
        stored = entries.list_entries(entries.find_folder())
    except LabError as error:
        raise NotRestored(str(error)) from error
    conditions = request.conditions()
    stale = []
    unusable = []
    for entry in stored:
        if entry.manifest is None:
            if entry.folder.suffix != entries.UNFINISHED and entries.remove(entry):
                stale.append("a kept lab was damaged")
        elif entry.manifest.set_up != request.set_up.name:
            continue
        elif changed := conditions.find_changed(entry.manifest.conditions):
            stale.append(f"{changed} has changed")
        else:
            try:
                return await _start_copy(request, entry, entry.manifest)
            except NotRestored as error:
                unusable.append(str(error))
    raise NotRestored([*unusable, *stale, FIRST_RUN][0])


async def _start_copy(request: Request, entry: Entry, manifest: Manifest) -> LabRecord:
    # On loopback all labs share one network, so only one copy at a time can have its addresses.
    is_exclusive = request.fabric == "loopback"
    folder = request.home.folder(request.topology.name)
    with entries.locked(entry.folder, is_shared=not is_exclusive) as is_ours:
        if not is_ours or (is_exclusive and has_listener_near(manifest.api)):
            raise NotRestored(ADDRESSES_IN_USE)
        try:
            request.home.make_private_dir(request.home.root)
            request.home.make_private_dir(folder)
            await asyncio.to_thread(entry.unpack, folder)
            (folder / "topology.yaml").write_text(dump_topology(request.topology), encoding="utf-8")
            record = await request.resume()
            if not is_exclusive or record.api == manifest.api:
                await _resume_guests(record, Clocks(**manifest.clocks))
                return record
            problem = None
        except (LabError, OSError) as error:
            problem = error
    await _discard(request.home, folder)
    if problem is None:
        raise NotRestored(ADDRESSES_IN_USE)
    entries.remove(entry)
    verdict = "is damaged" if isinstance(problem, Damaged) else "cannot run here"
    raise NotRestored(f"the kept lab {verdict}: {in_words(problem).rstrip('.')}") from problem


async def _discard(home: Home, folder: Path) -> None:
    with contextlib.suppress(LabError):  # the record is what is damaged
        if record := find_record(folder):
            await supervisor.stop_lab(record)
    home.remove(folder.name)


async def keep(
    request: Request, record: LabRecord, inputs: Sequence[str], replaces_before: float
) -> tuple[LabRecord, str]:
    """Store a running lab, which then runs on. Return its record, and why it was not stored or "".

    The entries with the same conditions that were built before `replaces_before` are deleted.
    """
    with contextlib.ExitStack() as stack:
        try:
            limit_bytes = entries.read_limit_bytes()
            cache = entries.find_folder()
            folder = stack.enter_context(entries.new_entry(cache))
        except LabError as error:
            return record, str(error)
        except OSError as error:
            return record, f"cannot write to {cache} ({error.strerror})"
        vms = await _read_linux_vms(record)
        conditions = request.conditions()
        stored_conditions = conditions.of_new_entry(inputs, has_linux=bool(vms))
        if missing := conditions.find_changed(stored_conditions):
            return record, f"{missing} cannot be read"
        clocks = await prepare_guests(record, vms) if vms else Clocks(0.0, {})
        try:
            losses = await supervisor.save_running_vms(record, _ignore, may_refuse=True)
        except LabError as error:
            await _resume_guests(record, clocks)
            return record, error.cause if isinstance(error, NoRoomToSave) else str(error)
        if losses:
            raise LabError(f"the lab could not be kept: {' '.join(losses)}")
        await supervisor.stop_lab(record, keep=True)
        with contextlib.suppress(FileNotFoundError):  # no VM was running
            (record.state_dir / RESUME_LIST).rename(record.state_dir / HELD_LIST)
        (record.state_dir / TEMPORARY_COPY).touch()
        manifest = Manifest(
            set_up=request.set_up.name,
            built_at=time.time(),
            conditions=stored_conditions,
            api=record.api,
            clocks=asdict(clocks),
            members=_list_data(record.state_dir),
        )
        for entry in entries.list_entries(cache):
            if _is_replaced(entry.manifest, manifest, replaces_before):
                entries.remove(entry)
        problem = await asyncio.to_thread(_store, folder, record.state_dir, manifest, limit_bytes)
    record = await request.resume()
    await _resume_guests(record, clocks)
    return record, problem


def _is_replaced(old: Manifest | None, new: Manifest, before: float) -> bool:
    is_same = old is not None and old.set_up == new.set_up and old.conditions == new.conditions
    return old is not None and is_same and old.built_at < before


def _list_data(lab: Path) -> list[archive.Member]:
    folders = [path for path in lab.iterdir() if path.is_dir() and path.name not in NOT_DATA]
    files = [lab / name for name in KEPT_FILES if (lab / name).exists()]
    return list(archive.list_members(lab, [*folders, *files]))


def _store(folder: Path, lab: Path, manifest: Manifest, limit_bytes: int) -> str:
    try:
        entries.store(folder, lab, manifest, limit_bytes)
    except LabError as error:
        return str(error)
    except OSError as error:
        return f"cannot write to {folder.parent} ({error.strerror})"
    return ""


def _ignore(_message: str) -> None:
    pass


async def _read_linux_vms(record: LabRecord) -> list[Vm]:
    api = api_of(record, API_TIMEOUT_S)
    clusters = [api.for_cluster(row["name"]) for row in await api.get("/clusters")]
    return [vm for cluster in clusters for vm in await cluster.vms() if vm["guest"] == "linux"]


async def _resume_guests(record: LabRecord, clocks: Clocks) -> None:
    """Raises LabError unless every VM that was running runs again."""
    folder = record.state_dir
    api = api_of(record, API_TIMEOUT_S)
    if vms := await _read_linux_vms(record):
        before_restore(record, vms)
    warnings: list[str] = []
    if (folder / HELD_LIST).exists():
        (folder / HELD_LIST).rename(folder / RESUME_LIST)
        await kept_vms.resume_vms(api, folder, warnings.append)
        await until_settled(api_of(record), "the VMs were started", warnings.append)
    if warnings:
        raise LabError(warnings[0].removeprefix("warning: "))
    if vms:
        vms = [vm for vm in await _read_linux_vms(record) if not vm["paused"]]
        await after_restore(record, vms, clocks, has_real_time=False)
