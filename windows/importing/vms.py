"""Converts the VMs of a collected cluster, with their roles."""

import contextlib
import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

import pydantic

from coordinator.store.group_properties import GROUP, NONE, RESOURCE, unused_by_configuration
from lab.topology import topology
from lab.topology.condition import Unknown
from lab.topology.isos import is_shared
from lab.topology.memory import start_peaks
from lab.topology.roles import OWNER_LISTS, ROLE_KEYS, check_settings
from protocol.names import PAGE_BYTES
from protocol.naming import NameIndex, name_key
from protocol.units import MIB, exact_size
from protocol.vm_settings.adapter_list import SYNTHETIC_MAX
from protocol.vm_settings.drives import is_windows_path, iso_path_problem
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import SETTINGS as TABLE
from protocol.windows.personalities import Feature, Personality
from windows.importing.collected import Cluster, Settings, Vm, as_list
from windows.importing.hosts import Nodes
from windows.importing.naming import label
from windows.importing.report import Report
from windows.importing.storage import LOCAL, PLACES, Storage

SETTINGS = {
    "AutomaticCriticalErrorAction": TABLE["critical_error_action"],
    "AutomaticCriticalErrorActionTimeout": TABLE["critical_error_timeout_min"],
    "AutomaticStartAction": TABLE["start_action"],
    "AutomaticStartDelay": TABLE["start_delay_s"],
    "AutomaticStopAction": TABLE["stop_action"],
    "CheckpointType": TABLE["checkpoint_type"],
    "CompatibilityForMigrationEnabled": TABLE["compatible"],
    "DynamicMemoryEnabled": TABLE["dynamic_memory"],
    "Generation": TABLE["generation"],
    "MemoryBuffer": TABLE["memory_buffer"],
    "MemoryDemand": TABLE["memory_demand"],
    "MemoryMaximum": TABLE["memory_maximum"],
    "MemoryMinimum": TABLE["memory_minimum"],
    "MemoryPriority": TABLE["memory_priority"],
    "ProcessorCount": TABLE["processor_count"],
    "ProcessorMaximum": TABLE["processor_limit"],
    "ProcessorRelativeWeight": TABLE["processor_weight"],
    "ProcessorReserve": TABLE["processor_reserve"],
    "Version": TABLE["version"],
}
CLUSTERED = (("start_action", "Nothing"), ("stop_action", "Save"))
"""What every clustered VM has."""

HARMLESS_EXTRAS = (
    "checkpoints",
    "replication",
    "trunks or private VLANs",
    "IOPS limits",
    "bandwidth limits, guards or ACLs",
)
"""The others, such as pass-through disks, may tie a VM to some nodes."""

IN_USE_BYTES = 2 * MIB
"""What a guest with dynamic memory uses. It could otherwise give none of its memory back."""


class VmConverter:
    """Builds the sections `vms` and `isos`. `groups` lists the VMs of each group, by its key."""

    def __init__(
        self, cluster: Cluster, level: Personality, nodes: Nodes, storage: Storage, report: Report
    ) -> None:
        self._cluster, self._level, self._nodes = cluster, level, nodes
        self._storage, self._report = storage, report
        self._assigned = dict.fromkeys(nodes.entries, 0)
        self._iso_nodes = {
            name_key(iso.path): set(map(nodes.named, iso.nodes)) for iso in cluster.isos
        }
        self._iso_paths = NameIndex()
        self._switches = {
            node: NameIndex(entry.get("switches", ())) for node, entry in nodes.entries.items()
        }
        self.groups: dict[str, list[str]] = defaultdict(list)
        self.isos: dict[str, list[str]] = {}

    def convert(self, names: list[str], refused: Mapping[str, str]) -> dict[str, dict[str, Any]]:
        """Convert the VMs, which get `names`. `refused` says why a topology cannot have some."""
        entries = {}
        for name, vm in zip(names, self._cluster.vms, strict=True):
            if name in refused:
                self._skip(name, vm, refused[name])
            elif entry := self._convert(name, vm):
                entries[name] = entry
        for node in self._nodes.up:
            self._fit_reserve(node, entries)
            self._fit_processors(node, entries)
        for shared in (vms for vms in self.groups.values() if len(vms) > 1):
            message = "they share a group, and get one each"
            self._report.add(" and ".join(shared), message, Unknown.PLACEMENT, shared)
        return entries

    def _skip(self, name: str, vm: Vm, reason: str) -> None:
        if _runs(vm):
            self._report.add(f"VM {name}", f"skipped while it runs: {reason}", Unknown.EVERYTHING)
        else:
            self._report.add(f"VM {name}", f"skipped: {reason}")

    def _fit_reserve(self, node: str, entries: dict[str, dict[str, Any]]) -> None:
        """Lower the estimate of the host's reserve if the VMs that run there disprove it."""
        running = {}
        for name, entry in entries.items():
            if entry["node"] == node and entry.get("start", True):
                with contextlib.suppress(pydantic.ValidationError):  # the VM will be refused
                    running[name] = topology.Vm.model_validate(entry)
        taken = max([self._assigned[node], *(peak for _, peak in start_peaks(running))])
        left_mb = max(0, self._nodes.memory[node] - taken) // MIB
        if left_mb < self._nodes.entries[node]["memory_reserve_mb"]:
            self._nodes.entries[node]["memory_reserve_mb"] = left_mb
            self._report.add(f"node {node}", "its reserve is only the memory that its VMs leave")

    def _fit_processors(self, node: str, entries: dict[str, dict[str, Any]]) -> None:
        """Drop the host's number of processors if a VM that runs there has more."""
        host = self._nodes.entries[node]
        running = (vm for vm in entries.values() if vm["node"] == node and vm.get("start", True))
        widest = max((vm.get("processor_count", 1) for vm in running), default=1)
        if widest > host.get("logical_processors", widest):
            del host["logical_processors"]
            self._report.add(f"node {node}", "its logical processors are skipped: a VM has more")

    def report_unknown_processors(self, entries: dict[str, dict[str, Any]]) -> None:
        if any(vm.get("processor_count", 1) > 1 for vm in entries.values()):
            for node in self._nodes.up:
                if not self._nodes.collected[node].logical_processor_count:
                    message = "its logical processors are unknown, and taken to suit every VM"
                    self._report.add(f"node {node}", message)

    def _has_unknown_uplink(self, switch: str) -> bool:
        """Return whether a node that is up has an external switch of this name without one."""
        for node in self._nodes.up:
            host = self._nodes.entries[node]
            own = self._switches[node].resolve(switch)
            known = (*host.get("switch_types", ()), *host.get("uplinks", ()))
            if own in self._switches[node] and own not in known:
                return True
        return False

    def _convert(self, name: str, vm: Vm) -> dict[str, Any] | None:
        subject, report = f"VM {name}", self._report
        memory = -(-vm.memory_startup // PAGE_BYTES) * PAGE_BYTES
        role = {key: self._role(name, key, getattr(vm, key)) for key in ROLE_KEYS}
        settings = self._settings(subject, vm, memory)
        if (node := self._place(name, vm, role, settings.get("version"))) is None:
            return None
        entry: dict[str, Any] = {"memory": exact_size(memory), "node": node, "fill": "zero"}
        if not _runs(vm):
            entry["start"] = False
            role["group"].pop("PersistentState", None)
        else:
            self._assigned[node] += vm.memory_assigned
        if vm.group_name not in ("", vm.name):
            report.add(subject, "its group gets the name of the VM")
        if vm.group_name and not vm.volume and vm.location == LOCAL:
            role["configuration"]["PossibleOwners"] = [node]
            report.add(subject, "its configuration is on its node's drive: no other may own it")
        if vm.state not in ("Running", "Off"):
            state = "running" if _runs(vm) else "off"
            report.add(subject, f"it is {vm.state} in the cluster, but {state} in the lab")
        for extra in vm.extras:
            unknown = None if extra in HARMLESS_EXTRAS else Unknown.PLACEMENT
            report.add_for_vm(name, f"{extra}: not imported", unknown)
        entry |= settings | self._files(name, vm)
        if _runs(vm) and "volume" in entry and entry.get("stop_action", "Save") == "Save":
            self._storage.reserve(entry["volume"], memory)
        entry |= self._adapters(name, vm, node) | self._iso(name, vm, node)
        if vm.group_name:
            self.groups[name_key(vm.group_name)].append(name)
            entry |= {key: values for key, values in role.items() if values}
        return entry

    def _place(
        self, name: str, vm: Vm, role: dict[str, Settings], version: str | None
    ) -> str | None:
        """Return the VM's node, or else the emptiest one that is up and may have the VM."""
        able = [
            node
            for node in self._nodes.up
            if self._nodes.runs_version(node, version)
            and all(node in part.get("PossibleOwners", [node]) for part in role.values())
        ]
        if (own := self._nodes.named(vm.node)) in able:
            return own
        if not able:
            self._skip(name, vm, "no node that is up may own it")
            return None
        node = min(able, key=self._assigned.__getitem__)
        message = f"moved to {node}: {vm.node} is not up, or may not own it"
        self._report.add_for_vm(name, message, Unknown.PLACEMENT)
        return node

    def _settings(self, subject: str, vm: Vm, memory: int) -> dict[str, Any]:
        settings = self._report.carry(subject, vm.settings, SETTINGS)
        if settings.get("version") == self._level.release.vm_versions[-1]:
            del settings["version"]
        elif settings.get("version", "") not in ("", *self._level.release.vm_versions):
            self._report.add(subject, f"its version {settings.pop('version')} becomes the default")
        if vm.group_name:
            settings = {
                key: value for key, value in settings.items() if (key, value) not in CLUSTERED
            }
        if settings.get("dynamic_memory"):
            settings["memory_in_use"] = min(memory, IN_USE_BYTES)
            if vm.memory_assigned:  # a guest without integration services reports no demand
                settings.setdefault("memory_demand", vm.memory_assigned // PAGE_BYTES * PAGE_BYTES)
            for key, widest in (("memory_minimum", min), ("memory_maximum", max)):
                limit = settings.get(key, TABLE[key].default)
                if limit is not None and widest(limit, memory) != limit:
                    settings[key] = memory
                    self._report.add(subject, f"its {key} becomes its startup memory")
        return {
            key: exact_size(value) if TABLE[key].kind is Kind.MEMORY else value
            for key, value in settings.items()
        }

    def _files(self, name: str, vm: Vm) -> dict[str, Any]:
        entry: dict[str, Any] = {} if vm.group_name else {"ha": False}
        on_volume = vm.volume or next((disk.volume for disk in vm.disks if disk.volume), "")
        locations = {vm.location, *(disk.location for disk in vm.disks)}
        if not (vm.group_name or on_volume or locations & PLACES.keys()):
            entry["local"] = True
        elif vm.disks or vm.location in PLACES or not self._storage.is_empty:
            entry["volume"] = self._storage.volume(name, vm.volume, vm.location)
        disks = [self._storage.disk(name, disk, entry.get("volume")) for disk in vm.disks]
        return entry | ({"disks": disks} if disks else {})

    def _adapters(self, name: str, vm: Vm, node: str) -> dict[str, Any]:
        adapters, switches = [], self._switches[node]
        for adapter in vm.adapters[:SYNTHETIC_MAX]:
            entry: dict[str, Any] = {}
            if (switch := switches.resolve(label(adapter.switch_name))) in switches:
                entry["switch"] = switch
                if self._has_unknown_uplink(switch):
                    message = "its physical adapters are unknown, so it is on the clients' network"
                    self._report.add(f"switch {switch}", message, Unknown.UPLINKS)
            elif switch:
                message = f"disconnected from {switch}, which its node lacks"
                self._report.add_for_vm(name, message, Unknown.PLACEMENT)
            if adapter.access_vlan_id:
                entry["vlan_id"] = adapter.access_vlan_id
            if not adapter.cluster_monitored and self._level.supports(Feature.PROTECTED_NETWORKS):
                entry["protected_network"] = False
            adapters.append(entry)
        if len(vm.adapters) > SYNTHETIC_MAX:
            message = f"only its first {SYNTHETIC_MAX} adapters are imported"
            self._report.add_for_vm(name, message, Unknown.PLACEMENT)
        is_plain = len(adapters) == 1 and adapters[0].keys() <= {"switch"}
        return adapters[0] if is_plain else {"adapters": adapters}

    def _iso(self, name: str, vm: Vm, node: str) -> dict[str, str]:
        """Return the ISO that restricts the VM most: a topology gives it one DVD drive."""
        if not vm.isos:
            return {}
        given = min(vm.isos, key=lambda iso: len(self._iso_nodes.get(name_key(iso), ())))
        having = self._iso_nodes.get(name_key(given), set())
        path = given if is_windows_path(given) else "C:\\" + re.sub(r"^[\\/]+|:", "", given)
        if node not in having or iso_path_problem(path):
            message = f"the ISO {given} is ejected: its node cannot open it"
            self._report.add_for_vm(name, message, Unknown.PLACEMENT)
            return {}
        if len(vm.isos) > 1:
            self._report.add_for_vm(name, "only one of its ISOs is imported", Unknown.PLACEMENT)
        if path != given:
            self._report.add(f"ISO {given}", f"moved to {path}: a node has only drive C:")
        path = self._iso_paths.resolve(path)
        self._iso_paths.add(path)
        having = set() if is_shared(path) else having
        self.isos[path] = [node_name for node_name in self._nodes.entries if node_name in having]
        return {"iso": path}

    def _role(self, vm: str, key: str, given: Settings) -> Settings:
        """Return the valid properties of a group or resource that differ from the defaults."""
        kinds, nodes, carried = GROUP if key == "group" else RESOURCE, self._nodes, {}
        for name, value in given.items():
            if name not in kinds:
                self._report.add_for_vm(vm, f"the unknown property {name} is skipped")
                continue
            default: object = kinds[name].default
            if isinstance(default, tuple):
                value, default = list(map(str, as_list(value))), []
            if name in OWNER_LISTS:
                value = [nodes.named(node_name) or node_name for node_name in value]
            if name == "PossibleOwners" and sorted(value) == sorted(nodes.entries):
                continue
            value = NONE if value == -1 else value
            # The topology may also be run strict, as whatif does, and then has other defaults.
            differs_if_strict = name in self._level.resource_defaults(strict=True)
            if value is None or (value == default and not differs_if_strict):
                continue
            if problem := check_settings(key, {name: value}, tuple(nodes.entries)):
                self._report.add_for_vm(vm, f"skipped: {problem}", Unknown.PLACEMENT)
            elif key == "configuration" and any(unused_by_configuration({name: value})):
                self._report.add_for_vm(vm, f"{name} of its configuration resource is skipped")
            else:
                carried[name] = value
        return carried


def _runs(vm: Vm) -> bool:
    return vm.state.startswith(("Running", "Paus", "Starting", "Resuming", "Reset"))
