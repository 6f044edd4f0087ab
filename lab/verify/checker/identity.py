"""Tells the VMs of a record apart, whatever they were called at the time.

A line names a VM as the cluster did at that moment. Names are given up and taken again, so the
rules read the record that `identify` returns, in which each VM has one id from start to end.
"""

import itertools
import math
import unicodedata
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from lab.verify.checker.record import (
    Access,
    Attempt,
    Event,
    Fault,
    Guest,
    Line,
    Memory,
    Owner,
    ReadBack,
    Record,
    Request,
    Settings,
    Status,
    Storage,
    Write,
)
from protocol.event_ids import EventId

CREATION_EVENTS = (EventId.GROUP_CREATED, EventId.VM_CREATED)
RESOURCE_PREFIXES = ("virtual machine configuration ", "virtual machine ")
"""The default names of a group's resources are one of these, and the name of the VM."""


def _key(name: str) -> str:
    """The cluster accepts a name in any case and in any Unicode form."""
    return unicodedata.normalize("NFD", name.upper()).casefold()


@dataclass(eq=False, slots=True)
class Vm:
    """One VM, from its creation to its deletion."""

    names: list[tuple[float, str]]
    """Each of its names, with the time from which it had it."""

    id: str = ""
    """Its last name, with a remark if a later VM has had that name too."""

    succeeded_s: float = math.inf
    """When another VM took its last name."""

    @property
    def name(self) -> str:
        return self.names[-1][1]

    def name_at(self, when_s: float) -> str:
        return next((name for since_s, name in self.names[::-1] if since_s <= when_s), self.name)


class Vms:
    """Which VM had a name at which time, according to the events for creations and renames."""

    def __init__(self, events: Iterable[Event]) -> None:
        self._holders: dict[str, list[tuple[float, Vm]]] = {}
        for event in sorted(events, key=lambda event: event.at):
            if event.vm and event.id in CREATION_EVENTS:
                self._give_name(event.vm, event.at, Vm([]))
            elif event.vm and event.renamed_from:
                self._give_name(event.vm, event.at, self.named(event.renamed_from, event.at))
        for key, holders in self._holders.items():
            latest_first = dict.fromkeys(vm for _, vm in reversed(holders))
            for age, vm in enumerate(latest_first):
                if _key(vm.name) == key:
                    vm.id = vm.name + {0: "", 1: " (earlier)"}.get(age, f" (earlier {age})")

    def named(self, name: str, when_s: float) -> Vm:
        """Return the VM that had this name then, or else the last one that had had it."""
        holders = self._holders_of(name)
        return holders[bisect_right(holders, when_s, key=lambda holder: holder[0]) - 1][1]

    def with_id(self, vm_id: str) -> Vm:
        known = (vm for holders in self._holders.values() for _, vm in holders if vm.id == vm_id)
        return next(known, None) or self.named(vm_id, math.inf)

    def _holders_of(self, name: str) -> list[tuple[float, Vm]]:
        """Any name may have had a VM before the first event."""
        if _key(name) not in self._holders:
            self._holders[_key(name)] = [(-math.inf, Vm([(-math.inf, name)], id=name))]
        return self._holders[_key(name)]

    def _give_name(self, name: str, when_s: float, vm: Vm) -> None:
        holders = self._holders_of(name)
        previous = holders[-1][1]
        if previous is not vm and _key(previous.name) == _key(name):
            previous.succeeded_s = min(previous.succeeded_s, when_s)
        vm.names.append((when_s, name))
        holders.append((when_s, vm))


def identify(record: Record) -> tuple[Record, Vms]:
    """Return the record with the VMs' ids in place of their names, and those VMs."""
    copies = [copy[0].copy for lines in record.copies.values() for copy in lines]
    has_two_names = len(set(copies)) < len(copies)
    if not has_two_names and not any(
        _changes_holder(record, each) for each in record.lines_of(Event)
    ):
        return record, Vms(())
    lines = list(_with_renames_completed(record))
    vms = Vms(line for line in lines if isinstance(line, Event))
    of_copies: dict[str, str] = {}

    def id_at(name: str, when_s: float) -> str:
        return vms.named(name, when_s).id

    def with_ids(line: Line) -> Line:
        match line:
            case Guest() | Access() | Memory():  # a process belongs to one VM for life
                if line.copy not in of_copies:
                    of_copies[line.copy] = id_at(line.vm, _seen_s(line, processes))
                vm_id = of_copies[line.copy]
                return line if vm_id == line.vm else replace(line, vm=vm_id)
            case Attempt():
                return replace(line, vm=id_at(line.vm, line.began_s))
            case Settings() | Storage() | ReadBack():
                return replace(line, vm=id_at(line.vm, line.at))
            case Event(vm=str(name)):
                vm_id = id_at(name, line.at)
                return replace(line, vm=vm_id, renamed_from=line.renamed_from and vm_id)
            case Owner(kind="vm", name=name) | Write(kind="vm", name=str(name)):
                return replace(line, name=id_at(name, line.at))
            case Status():
                return replace(line, vms={id_at(vm, line.at): line.vms[vm] for vm in line.vms})
            case Fault():
                victims = tuple(id_at(name, line.began_s) for name in line.victims)
                return replace(line, victims=victims)
        return line

    processes = {line.copy for line in record.lines_of(Guest)}
    return Record(map(with_ids, lines)), vms


def _seen_s(line: Guest | Access | Memory, processes: set[str]) -> float:
    """A simulation writes the accesses only at its end, and names no process in them."""
    return line.began_s if isinstance(line, Access) and line.copy not in processes else line.at


def _changes_holder(record: Record, event: Event) -> bool:
    """Return whether this is a rename, or a creation under a name that the record has had."""
    if event.id == EventId.VM_RENAMED:
        return event.renamed_from != event.vm
    if event.id not in CREATION_EVENTS or event.vm is None:
        return False
    earlier: list[Line] = [copy[0] for copy in record.copies.get(event.vm, ())[:1]]
    for kind in (Event, Access, Settings):
        earlier += record.lines_about(event.vm, kind)[:1]
    return any(line.at < event.at for line in earlier)


def _with_renames_completed(record: Record) -> Iterator[Line]:
    """Take a rename from the guest if the event was not read, or lacks the former name.

    Up to 0.8.0, the recorder also ended a renamed guest, found it again, and repeated its accesses.
    """
    copies: dict[str, list[Guest]] = {}
    for guest in record.lines_of(Guest):
        copies.setdefault(guest.copy, []).append(guest)
    renames = [
        (before, after)
        for copy in copies.values()
        for before, after in itertools.pairwise(copy)
        if before.vm != after.vm
    ]
    false_ends = [before for before, _ in renames if before.does == "gone"]
    found_again = {line.copy for line in false_ends}
    accesses = set[Access]()
    logged = {event.vm for event in record.events(EventId.VM_RENAMED)}
    unlogged = {id(after): before.vm for before, after in renames if after.vm not in logged}
    for line in record.lines:
        if isinstance(line, Guest) and (former := unlogged.get(id(line))):
            yield Event(
                at=line.at,
                number=line.number,
                id=EventId.VM_RENAMED,
                vm=line.vm,
                renamed_from=former,
            )
        if isinstance(line, Event) and line.id == EventId.VM_RENAMED and not line.renamed_from:
            later = (pair for pair in renames if pair[1].vm == line.vm and pair[1].at >= line.at)
            before, _ = min(later, key=lambda pair: pair[1].at, default=(None, None))
            if before is None:  # it was off, so only its name is known
                yield replace(line, id=EventId.VM_CREATED)
            else:
                yield replace(line, renamed_from=before.vm)
        elif isinstance(line, Access) and line.copy in found_again:
            same = replace(line, at=0.0, number=0, vm="", missed=0)
            if same not in accesses:
                accesses.add(same)
                yield line
        elif not (isinstance(line, Guest) and line in false_ends):
            yield line


def with_vms_of_requests(record: Record, vms: Vms) -> Record:
    """Give each request the id of the VM that it names, in whichever way it does so."""
    known = {line.vm for line in record.lines_of(Settings)} | record.copies.keys()
    known |= {event.vm for event in record.lines_of(Event) if event.vm}
    by_key = {_key(vm_id): vm_id for vm_id in known}
    created_s = {event.vm: event.at for event in record.events(*CREATION_EVENTS)}

    def vm_of(request: Request) -> str | None:
        name = _key(request.subject)
        when_s = request.began_s
        if request.operation == "createVm":
            when_s = math.inf if request.ended_s is None else request.ended_s
        names = [name, *(name.removeprefix(prefix) for prefix in RESOURCE_PREFIXES)]
        ids = (by_key.get(_key(vms.named(each, when_s).id)) for each in names)
        vm_id = next(filter(None, ids), None) or _with_alias(record, name, when_s)
        # A request from before the record may be for a namesake that it has no line of.
        is_earlier = request.ended_s is not None and request.ended_s < created_s.get(vm_id, 0.0)
        return None if is_earlier and request.began_s < record.lab.at else vm_id

    return Record(
        replace(line, vm=vm_of(line)) if isinstance(line, Request) and line.subject else line
        for line in record.lines
    )


def _with_alias(record: Record, alias: str, when_s: float) -> str | None:
    """Return the VM that had a GUID or a resource's name by then, or else the first to get it."""
    lines = [line for line in record.lines_of(Settings) if alias in map(_key, line.aliases)]
    earlier = [line for line in lines if line.at <= when_s]
    return next((line.vm for line in (*earlier[-1:], *lines)), None)
