"""What each request may do to a VM, given its settings. Requests go by their operation ids.

An operation that is not named here may neither cost a guest its memory nor leave it off.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from lab.verify.checker.causes import Interval
from lab.verify.checker.record import Program, Record, Request, Settings, once_per_record

ENDS_GUEST = ("stopVm", "shutDownVm", "deleteVm", "discardState", "applyCheckpoint")
HOLDS_GUEST = ("saveVm", "pauseVm", "stopGroup", "stopResource")
STOPS_NODE = ("stopNode", "shutDownNode")
DROPS_NODE = ("evictNode", "clearNode", "setInstallation")
DROPS_CLUSTER = ("removeCluster", "forceQuorum")
RESETS_SETTINGS = (*DROPS_CLUSTER, "removeVmRole", "makeVmHighlyAvailable", "updateFunctionalLevel")
TAKES_STORAGE = (
    "maintainVolume",
    "maintainDisk",
    "removeVolume",
    "removeDisk",
    "forceDisk",
    "clearReservation",
)


@once_per_record
def accepted_requests(record: Record) -> list[Request]:
    """Return the requests that may have taken effect, oldest first."""
    latest = {line.id: line for line in record.lines_of(Request)}.values()
    return sorted((line for line in latest if not line.is_refused), key=lambda line: line.began_s)


def value_of(request: Request, setting: str) -> str | None:
    """Return the number that a request gives a setting, "" for another value, or else None."""
    key = setting.casefold()
    words = [word.casefold() for word in request.options]
    values = (word.partition("=")[2] for word in words if word.startswith(f"{key}="))
    return next(values, "") if key in words else None


def may_name_node(record: Record, request: Request, wanted: Collection[str]) -> bool:
    """A node that is given by its address or its full name may be any."""
    nodes = {line.name for line in record.lines_of(Program)}
    return _is_among(request.subject, wanted) or not _is_among(request.subject, nodes)


@dataclass(frozen=True, slots=True)
class VmRequests:
    """Judges requests for one VM, which was on `hosts` and may have had any of `settings`."""

    record: Record
    vm: str
    hosts: Collection[str]
    settings: Sequence[Settings]

    @classmethod
    def during(
        cls, record: Record, vm: str, hosts: Collection[str], during: Interval
    ) -> "VmRequests":
        lines = record.lines_about(vm, Settings)
        before = [line for line in lines if line.at < during[0]][-1:]
        within = [line for line in lines if during[0] <= line.at <= during[1] + record.lab.late_s]
        return cls(record, vm, hosts, [*before, *within] or lines[:1])

    def names_vm(self, request: Request) -> bool:
        return request.vm == self.vm

    def may_lose_memory(self, request: Request) -> bool:
        operation = request.operation
        turns_off = any(not line.saves for line in self.settings)
        if operation in DROPS_CLUSTER or self._takes_storage(request):
            return True
        if operation in (*ENDS_GUEST, "failResource"):
            return self.names_vm(request)
        if operation == "moveGroup" and request.options:  # its type overrides OfflineAction
            return self.names_vm(request) and "Quick" not in request.options
        if operation in ("moveGroup", "stopGroup", "stopResource"):
            return self.names_vm(request) and turns_off
        if operation == "stopCluster":
            return turns_off
        drains = operation == "shutDownNode" or "drain" in request.options
        is_forced = operation in STOPS_NODE or (drains and "force" in request.options)
        drains_cold = drains and any(line.drains_cold for line in self.settings)
        is_harmful = operation in DROPS_NODE or (is_forced and turns_off) or drains_cold
        return is_harmful and may_name_node(self.record, request, self.hosts)

    def may_leave_off(self, request: Request) -> bool:
        operation = request.operation
        if operation in (*ENDS_GUEST, *HOLDS_GUEST):
            return self.names_vm(request) or self._takes_storage(request)
        if operation == "pauseNode":
            return "force" in request.options and may_name_node(self.record, request, self.hosts)
        is_on_all = operation in (*DROPS_CLUSTER, "stopCluster")
        return (
            is_on_all
            or "ignore_persistent_state" in request.options
            or self._takes_storage(request)
        )

    def _takes_storage(self, request: Request) -> bool:
        if request.operation in ("stopResource", "failResource"):  # one of no VM may be a disk
            return request.vm is None
        return request.operation in TAKES_STORAGE and any(line.volumes for line in self.settings)


def _is_among(name: str, names: Collection[str]) -> bool:
    return name.casefold() in map(str.casefold, names)
