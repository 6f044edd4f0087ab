"""The histories of virtual disks, which all rules of I4 share.

A history lasts as long as a disk must keep what was written to it. It follows the disk when its VM
is renamed, its files move or its position changes, and ends when a user replaces its contents.
One that begins with a checkpoint, an export or a copy of the VM's own disk inherits their writes.
"""

import enum
import math
import re
from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass

from lab.verify.checker.causes import Interval
from lab.verify.checker.record import Access, Event, Outside, Record, Request, Storage
from lab.verify.checker.requests import accepted_requests
from protocol.event_ids import EventId

CHECKPOINT_JOB_ENDS = (EventId.CHECKPOINT_JOB_COMPLETED, EventId.CHECKPOINT_JOB_FAILED)
FILE_EVENTS = (EventId.VHD_CHANGED, EventId.VHD_JOB_STARTED)
REPLACES_PATH = ("createVhd", "importVhd", "deleteVhdFile", "moveVhd", "resizeVhd")
REPLACES_TARGET = ("copyVhd", "convertVhd", "moveVhd", "mergeVhd")


class Ending(enum.Enum):
    """Why a history has ended. The values are for reports."""

    DELETED = "the VM was deleted"
    DETACHED = "the disk was detached"
    REPLACED = "a command replaced the disk"
    REVERTED = "the VM was reverted"
    DATABASE_CHANGED = "the cluster's database was restored or corrected"

    @property
    def was_asked_for(self) -> bool:
        return self is not Ending.DATABASE_CHANGED


@dataclass(eq=False, slots=True)
class History:
    vm: str
    source: "History | None" = None
    """The history of which a checkpoint, an export or a file was restored to begin this one."""

    copied: Interval = (math.inf, math.inf)
    """That copy has what the source held at some moment of this interval."""

    ending: Ending | None = None


@dataclass(frozen=True, slots=True)
class _Change:
    """At `at_s`, the disk of a VM at one position gets a new history, or all its disks do."""

    at_s: float
    vm: str
    ending: Ending
    position: int | None = None
    file: tuple[int, float] | None = None
    """In place of `position`: the position that the disk had at another time, and that time."""

    moves_up: bool = False
    """The later disks each take the position before theirs."""

    restores: tuple[str, Interval] | None = None
    """The VM whose disks were copied, and when."""

    attaches: str | None = None
    """The file that the disk has from now on."""

    keeps: str | None = None
    """The file in which the old disk's data stays."""


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """What a history held at one moment."""

    history: History
    at_s: float


class Histories:
    """Finds the history of the disk that a VM had at a position and a time."""

    def __init__(self, record: Record) -> None:
        positions = [line.disk for line in record.lines_of(Access)]
        positions += [event.attached_disk or 1 for event in record.events(EventId.VHD_CHANGED)]
        self._record = record
        self._count = max(positions, default=1)
        self._detached: dict[str, _Snapshot] = {}
        """The content of the files that no VM has, where it is known."""

        self._layouts: dict[str, list[tuple[float, list[History]]]] = {}
        self.restored: list[tuple[History, int]] = []
        """The histories that have a source, oldest first, each with its position."""

        changes = [*_logged_changes(record), *_requested_changes(record), *_restores(record)]
        steps: list[tuple[float, _Change | Event | Request | Storage]] = [
            *((change.at_s, change) for change in changes),
            *((request.began_s, request) for request in accepted_requests(record)),
            *((line.at, line) for line in record.lines_of(Storage)),
            *((event.at, event) for event in record.lines_of(Event) if event.copied_from),
        ]
        for _, step in sorted(steps, key=lambda step: step[0]):
            match step:
                case _Change():
                    self._apply(step)
                case Request():
                    self._forget_changed_files(step)
                case Storage():  # a VM that is created with a file logs no attachment
                    for file in step.files:
                        self._detached.pop(file, None)
                case Event(vhd=str(target), copied_from=str(source)):
                    self._copy(source, target, step.at)

    def at(self, vm: str, position: int, when_s: float) -> History | None:
        """Return None for a position that no guest has used."""
        layouts = self._layouts_of(vm)
        _, disks = layouts[bisect_left(layouts, when_s, key=lambda layout: layout[0]) - 1]
        return disks[position - 1] if 1 <= position <= len(disks) else None

    def _layouts_of(self, vm: str) -> list[tuple[float, list[History]]]:
        if vm not in self._layouts:
            self._layouts[vm] = [(-math.inf, [History(vm) for _ in range(self._count)])]
        return self._layouts[vm]

    def _apply(self, change: _Change) -> None:
        layouts = self._layouts_of(change.vm)
        only = None if change.file is None else self.at(change.vm, *change.file)
        attached = self._detached.pop(change.attaches, None) if change.attaches else None
        if change.ending is Ending.DATABASE_CHANGED:
            self._detached.clear()
        disks = []
        for position, old in enumerate(layouts[-1][1], start=1):
            if change.position not in (None, position) or (change.file and old is not only):
                disks.append(old)
                continue
            old.ending = change.ending
            if change.keeps:
                self._detached[change.keeps] = _Snapshot(old, change.at_s)
            # Another VM's guest may number its blocks differently.
            if attached is not None and attached.history.vm == change.vm:
                disks.append(History(change.vm, attached.history, (attached.at_s, attached.at_s)))
                self.restored.append((disks[-1], position))
            elif change.restores is not None:
                source_vm, copied = change.restores
                disks.append(History(change.vm, self.at(source_vm, position, copied[0]), copied))
                self.restored.append((disks[-1], position))
            elif not change.moves_up:
                disks.append(History(change.vm))
        disks += [History(change.vm) for _ in range(self._count - len(disks))]
        layouts.append((change.at_s, disks))

    def _forget_changed_files(self, request: Request) -> None:
        may_change = "Vhd" in request.operation and request.operation != "compactVhd"
        if not may_change:
            return
        if request.path is None or request.operation == "mergeVhd":  # it may be any file
            self._detached.clear()
        is_only_read = request.operation in ("copyVhd", "convertVhd", "moveVhd")
        changed = [request.target or ""] + ([] if is_only_read else [request.path or ""])
        for file in list(self._detached):
            if any(_may_be_same_file(path, file) for path in changed):
                del self._detached[file]

    def _copy(self, source: str, target: str, at_s: float) -> None:
        """Give the target the source's content, and its VM a new history if it has one."""
        snapshot = self._detached.get(source)
        if (disk := _disk_with_file(self._record, source, at_s)) is not None:
            history = self.at(*disk, at_s)
            snapshot = None if history is None else _Snapshot(history, at_s)
        if snapshot is None:
            return
        self._detached[target] = snapshot
        if (disk := _disk_with_file(self._record, target, at_s)) is not None:
            vm, position = disk
            self._apply(_Change(at_s, vm, Ending.REPLACED, position, attaches=target))


def _disk_with_file(record: Record, file: str, when_s: float) -> tuple[str, int] | None:
    """Return the VM that had a file, and its position, unless the last poll may be outdated."""
    latest = {line.vm: line for line in record.lines_of(Storage) if line.at < when_s}
    holders = [line for line in latest.values() if file in line.files]
    if not holders:
        return None
    line = max(holders, key=lambda line: line.at)
    for event in record.lines_about(line.vm, Event):
        if line.at < event.at < when_s and (event.attached_disk or event.detached_disk):
            return None
    return line.vm, list(line.files).index(file) + 1


def _vms_that_are_off(record: Record, when_s: float) -> set[str]:
    """No command replaces the disk of a guest that has a process."""
    return {
        vm
        for vm in {line.vm for line in record.lines_of(Access)} | record.copies.keys()
        if not any(
            copy[0].at < when_s and (copy[-1].does != "gone" or when_s < copy[-1].since_s)
            for copy in record.copies.get(vm, ())
        )
    }


def _logged_changes(record: Record) -> Iterator[_Change]:
    has_requests = bool(record.lines_of(Outside))
    for event in record.events(*FILE_EVENTS):
        if event.vm and event.detached_disk:
            # A running guest may write to the disk until its node has unplugged it.
            kept = event.vhd if event.vm in _vms_that_are_off(record, event.at) else None
            yield _Change(
                event.at,
                event.vm,
                Ending.DETACHED,
                event.detached_disk,
                moves_up=True,
                keeps=kept,
            )
        elif event.vm and event.attached_disk:
            yield _Change(
                event.at, event.vm, Ending.DETACHED, event.attached_disk, attaches=event.vhd
            )
        elif event.vm or not has_requests:  # an older release does not say which disk it was
            for vm in _vms_that_are_off(record, event.at):
                if event.vm in (vm, None):
                    yield _Change(event.at, vm, Ending.REPLACED)
    for event in record.events(EventId.DATABASE_RESTORED, EventId.DATABASE_CORRECTED):
        for vm in _vms_that_are_off(record, event.at):
            if event.vm == vm or event.id == EventId.DATABASE_RESTORED:
                yield _Change(event.at, vm, Ending.DATABASE_CHANGED)


def _requested_changes(record: Record) -> Iterator[_Change]:
    for request in accepted_requests(record):
        if request.operation == "deleteVm" and request.vm:
            yield _Change(request.ended_s or request.began_s, request.vm, Ending.DELETED)
        if request.operation in (*REPLACES_PATH, *REPLACES_TARGET):
            for vm in _vms_that_are_off(record, request.began_s):
                yield from _replaced_files(record, request, vm)


def _replaced_files(record: Record, request: Request, vm: str) -> Iterator[_Change]:
    lines = [line for line in record.lines_of(Storage) if line.vm == vm and line.files]
    if request.path is None or not lines:  # it may have been any of the VM's disks
        yield _Change(request.began_s, vm, Ending.REPLACED)
        return
    # The files may have changed between the last poll and the request, so the next poll counts too.
    before = [line for line in lines if line.at < request.began_s][-1:]
    after = [line for line in lines if line.at >= request.began_s][:1]
    for line in (*before, *after):
        for position, (file, size_bytes) in enumerate(line.files.items(), start=1):
            if _replaces(request, file, size_bytes):
                yield _Change(request.began_s, vm, Ending.REPLACED, file=(position, line.at))


def _replaces(request: Request, file: str, size_bytes: int) -> bool:
    is_path = _may_be_same_file(request.path or "", file)
    if request.operation == "resizeVhd" and (request.size_bytes or 0) >= size_bytes:
        return False
    if request.operation == "mergeVhd" and request.target is None:
        return not is_path  # it is merged into its parent, which may be any other disk
    is_target = request.operation in REPLACES_TARGET and _may_be_same_file(
        request.target or "", file
    )
    return is_target or (is_path and request.operation in REPLACES_PATH)


def _may_be_same_file(path: str, file: str) -> bool:
    """Compare the file's name and its folder. A volume or a drive can be spelled in many ways."""
    given, known = (re.split(r"[\\/]+", each.casefold()) for each in (path, file))
    if given[-1] != known[-1]:
        return False
    is_in_folder = len(given) > 2 and len(known) > 2 and given[-2] not in (".", "..")
    return not is_in_folder or given[-2] == known[-2]


def _restores(record: Record) -> Iterator[_Change]:
    """Yield the reverts to checkpoints and the imports, with their source if the record has it."""
    exports: dict[str, Event] = {}
    for event in record.lines_of(Event):
        if event.vm is None:
            continue
        if event.id == EventId.DISKS_REVERTED:
            copied = _time_of_checkpoint(record, event)
            restores = None if copied is None else (event.vm, copied)
            yield _Change(event.at, event.vm, Ending.REVERTED, restores=restores)
        elif event.exported_to:
            exports[event.export_id or event.exported_to] = event  # older releases log no id
        elif event.imported_from:
            export = exports.get(event.export_id or event.imported_from)
            restores = None
            if export and export.vm:
                restores = (export.vm, (export.at, export.at))  # a VM is off while it is exported
            yield _Change(event.at, event.vm, Ending.REPLACED, restores=restores)


def _time_of_checkpoint(record: Record, revert: Event) -> Interval | None:
    """A checkpoint is known by the start of the job that took it."""
    if revert.since is None or revert.since < record.lab.at:
        return None
    for event in record.lines_about(revert.vm or "", Event):
        if event.id in CHECKPOINT_JOB_ENDS and revert.since < event.at < revert.at:
            return revert.since, event.at
    return None
