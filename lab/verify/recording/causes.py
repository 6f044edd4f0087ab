"""Records what comes from outside the cluster: faults, requests, settings and load."""

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from cli.errors import CliError
from cli.io.client import Client
from lab.process.clock import steady_time
from lab.process.home import LabRecord
from lab.verify.checker.record import Load, Outside, Settings
from lab.verify.recording.api import subject_of
from lab.verify.recording.faults import FaultRecorder, has_slow_links, layout_of
from lab.verify.recording.file import ChangeFilter
from lab.verify.recording.load import LATE_MAX_S, sample_load
from lab.verify.recording.requests import RequestRecorder
from protocol.api.groups import Group, Resource
from protocol.api.vms import Vm

SAVE = 1
COLD_MOVE_TYPES = (0, 2, 3)
CLUSTER_DEFAULT = 0xFFFF_FFFF


class CauseRecorder:
    def __init__(self, api: Client, changes: ChangeFilter) -> None:
        self._api = api
        self._changes = changes
        self.requests = RequestRecorder(changes.write)
        self._faults = FaultRecorder(changes)
        self._groups: dict[str, Group] = {}
        self._resiliency_s = 0
        self._polled_for: object = None

    async def begin(self, lab: LabRecord) -> Outside | None:
        """Return the line which says that causes are recorded, unless a coordinator is too old."""
        self._faults.layout = layout_of(lab, ())
        with contextlib.suppress(CliError):
            self._faults.layout = layout_of(lab, await self._api.get("/networks"))
        if not self.requests.open_journals(lab):
            return None
        return Outside(at=steady_time(), has_slow_links=has_slow_links(lab))

    @property
    def property_changes(self) -> int:
        """Grows with each request for the cluster's properties, and with its reply."""
        return self.requests.property_changes

    def close(self) -> None:
        self.requests.close()

    def sample(self, lab: LabRecord) -> None:
        self.requests.sample(lab)
        self._faults.sample(lab)

    async def sample_load(self) -> None:
        since_s = steady_time()
        overload, late_s = await sample_load()
        if late_s > LATE_MAX_S:
            overload = f"{Load.STALLED} {late_s:.1f} s late"
        if overload:
            self._changes.write(Load(at=steady_time(), since_s=since_s, overload=overload))

    async def poll(self, lab: LabRecord, vms: Sequence[Vm], at: float) -> None:
        """Record the VMs' settings. They are fetched only if something has happened."""
        self.requests.sample(lab)
        state = (self.requests.count, [(vm["name"], vm["state"], vm["reason"]) for vm in vms])
        if vms and state != self._polled_for:
            self._faults.layout = layout_of(lab, await self._api.get("/networks"))
            self._groups = {group["name"]: group for group in await self._api.groups()}
            values = {
                row["name"]: row["value"] for row in await self._api.get("/cluster/properties")
            }
            self._resiliency_s = values.get("ResiliencyDefaultPeriod", 0)
            self._polled_for = state
        for vm in vms:
            self._changes.write_if_changed(subject_of(vm), self._settings(vm, at))

    def _settings(self, vm: Vm, at: float) -> Settings:
        volumes = {vm["home"], *(disk["volume"] for disk in vm["disks"])} - {""}
        line = Settings(
            at=at,
            vm=vm["name"],
            aliases=(vm["guid"],),
            volumes=tuple(sorted(volumes)),
            is_wanted=vm["wish"] == "on" and not vm["paused"],
            is_off=vm["state"] in ("Offline", "Failed") and not vm["saved"],
            is_silent=vm["guest_contact"] == "LostCommunication",
        )
        group = self._groups.get(vm["name"])
        if group is None:
            return replace(line, starts_with_node=vm["start_action"] == "Start")
        resources = group["resources"]
        machine = next(each["settings"] for each in resources if each["type"] == "Virtual Machine")
        settings = group["settings"]
        period_s = int(str(settings.get("ResiliencyPeriod", CLUSTER_DEFAULT)))
        names = (name for each in resources for name in (each["name"], each["guid"]))
        # The cluster shows a PersistentState of 0 for every VM that it leaves off.
        is_persistent = settings.get("PersistentState") != 0 or vm["wish"] != "on"
        return replace(
            line,
            aliases=(vm["guid"], group["guid"], *names),
            saves=bool(vm["home"]) and machine["OfflineAction"] == SAVE,
            drains_cold=machine.get("DefaultMoveType") in COLD_MOVE_TYPES,
            starts_itself=settings.get("Priority") != 0 and is_persistent,
            awaits_others=bool(group["preferred_owners"])
            or "WaitingToStart" in group["status_information"],
            restarts_allowed=min(map(_restarts_allowed, resources)),
            resiliency_s=self._resiliency_s if period_s == CLUSTER_DEFAULT else period_s,
        )


def _restarts_allowed(resource: Resource) -> int:
    settings = resource["settings"]
    return int(str(settings.get("RestartThreshold", 0))) if settings.get("RestartAction") else 0
