"""Give an existing cluster the changes of its topology. Its programs already run with them.

Only edited keys are touched, so what commands have changed elsewhere stays. A change that the
cluster already has counts as applied. Each change is recorded once it is applied, and is idempotent
until then. Nothing here deletes or stops anything: for that, the user gets a `Remedy`.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from cli.errors import RequestRefused
from cli.io.client import Client
from cli.paths import path
from coordinator.store.group_properties import GROUP, RESOURCE
from coordinator.store.group_rows import CONFIGURATION, MACHINE, default_name
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.applied import Applied, describe_problems
from lab.deploy.cluster_comparison import find_remedy
from lab.deploy.disk_comparison import find_vhd, vhd_remedy
from lab.deploy.form_disks import with_retry
from lab.deploy.program_sources import find_changed_sources, read_files
from lab.deploy.provisioning import CONTENT_STEPS, Provisioner
from lab.deploy.remedy import ONLY_NEW_VM, Remedy, by_commands
from lab.deploy.vm_comparison import EditedVm, find_renames, has_value, vm_remedy
from lab.topology.changes import Change, Kind, Settings, compare, settings_of, with_change
from lab.topology.checks import VM_PROGRAM_KEYS
from lab.topology.roles import ROLE_KEYS
from lab.topology.rules import rule_requests, sites_of
from lab.topology.san import volume_names
from lab.topology.topology import Topology
from protocol.advice import advise
from protocol.api.vms import Vm
from protocol.disks import DiskRole
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.names import VmName
from protocol.naming import NameIndex, same_name
from protocol.vm_settings.host import CLUSTER_DEFAULTS, HOST_SETTINGS
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import Personality

JOIN_TIMEOUT_S = 60.0
HEARTBEAT_PROPERTIES = {"delay": "SameSubnetDelay", "threshold": "SameSubnetThreshold"}
STEPS_WITHOUT_VMS = ("add_disks", "set_sites", "create_rules", "pause_nodes")
RULE_COMMANDS = {"affinity_rules": "affinity", "group_sets": "group-set"}


@dataclass(frozen=True, slots=True)
class Applier:
    """Takes a cluster from `applied` to the provisioner's topology."""

    provisioner: Provisioner
    applied: Applied
    save: Callable[[Applied | None], None]
    again: str
    """The command that makes the next attempt."""

    unusable_nodes: Mapping[str, str] = field(default_factory=dict)
    """Why a new node cannot join, with the remedy."""

    @property
    def _api(self) -> Client:
        return self.provisioner.api

    @property
    def _topology(self) -> Topology:
        return self.provisioner.topology

    async def apply(self) -> list[Change]:
        """Return the changes that were applied. The others are in `applied.problems`."""
        applied = self.applied
        await self._forget_absent_vms()
        adopted = await self._adopt_existing()
        changes = self._changes()
        changes += await self._changed_sources({change.path for change in changes})
        changes.sort(key=_rank)
        done = []
        problems = []
        for change in changes:
            self._tell(str(change))
        for change in changes:
            step = change.look_up(_STEPS) or Applier._leave_to_programs
            try:
                await step(self, change)
            except LabError as error:
                problems.append((change, str(error).rstrip(".")))
                continue
            if step is not Applier._create_vm:  # that records the settings with which it began
                applied.settings = with_change(applied.settings, change)
            self.save(applied)
            done.append(change)
        for section, name in adopted & {change.path[:2] for change, _ in problems}:
            del applied.settings[section][name]  # so that the edit can still be undone
        applied.problems = describe_problems(problems)
        self.save(applied if problems else None)
        return done

    def _changes(self) -> list[Change]:
        wanted = settings_of(self._topology)
        unfinished = [
            Change(("vms", name), None, wanted["vms"][name], "added")
            for name in self.applied.unfinished_vms
            if name in self._topology.vms
        ]
        return compare(self.applied.settings, wanted) + unfinished

    async def _changed_sources(self, known: set[tuple[str, ...]]) -> list[Change]:
        """Return the edited files and the rebuilt images, unless the topology changes them too."""
        return [
            change
            for change in await find_changed_sources(self._api, self._topology)
            if change.path not in known and change.path[:2] not in known
        ]

    async def _forget_absent_vms(self) -> None:
        """Let a VM count as new if it was never created, or was deleted to be replaced."""
        applied = self.applied
        for name in {*applied.unfinished_vms, *applied.replaceable_vms}:
            if await self._find_vm(name) is None:
                applied.settings.get("vms", {}).pop(name, None)
                for section in RULE_COMMANDS:  # the new VM has yet to join its rules
                    for rule in applied.settings.get(section, {}).values():
                        if name in rule.get("groups", ()):
                            rule["groups"].remove(name)
                applied.unfinished_vms = [vm for vm in applied.unfinished_vms if vm != name]
        applied.replaceable_vms = []

    async def _adopt_existing(self) -> set[tuple[str, ...]]:
        """Take in what the file has gained and the cluster already has.

        A renamed VM keeps its settings. Return the paths of the others, whose keys count as edited.
        """
        adopted = set[tuple[str, ...]]()
        renames = self._renames()
        settings = self.applied.settings
        for change in compare(settings, settings_of(self._topology)):
            if change.verb != "added" or change.path[0] not in ("vms", "vhds", *RULE_COMMANDS):
                continue
            section, name = change.path
            if not await self._exists(section, name):
                continue
            known = settings.setdefault(section, {})
            old = renames.get(name) if section == "vms" else None
            if old is not None and await self._is_renamed(old, name):
                known[name] = known.pop(old)
            elif old is None or not same_name(old, name):
                known[name] = {}
                adopted.add(change.path)
        return adopted

    async def _is_renamed(self, old: str, new: str) -> bool:
        # A folder keeps the first name. If that is the new one, this may well be another VM.
        is_other = (await self._require_vm(new))["folder"] == new and not same_name(old, new)
        return not is_other and old not in await self._vm_names()

    async def _exists(self, section: str, name: str) -> bool:
        rows = await self._api.get(_route(section))
        if section == "vhds":
            return find_vhd(name, rows) is not None
        return name in NameIndex(row["name"] for row in rows)

    def _advise(self, remedy: Remedy | None) -> None:
        """Raise LabError with the remedy, unless the change needs none."""
        if remedy is not None:
            raise LabError(remedy.describe(self.again))

    def _tell(self, message: str) -> None:
        self.provisioner.note(f"{self._topology.name}: {message}")

    def _provisioner_with(self, **sections: Any) -> Provisioner:
        """Return a provisioner for a topology in which these sections are replaced."""
        return replace(self.provisioner, topology=self._topology.model_copy(update=sections))

    async def _leave_to_programs(self, change: Change) -> None:
        if change.kind is Kind.FIXED:
            await self._compare_cluster(change)

    async def _compare_cluster(self, change: Change) -> None:
        self._advise(await find_remedy(self.provisioner, change))

    # ---- The cluster and its networks

    async def _set_property(self, change: Change) -> None:
        section, key = change.path
        name = HEARTBEAT_PROPERTIES[key] if section == "timing" else key
        personality = self.applied.settings.get("personality", Personality.R2008.value)
        if change.matches("timing.threshold") and personality != self._topology.personality:
            raise LabError("its default depends on the personality, which was not applied")
        timing = self._topology.timing
        values = {row["name"]: row["default"] for row in await self._api.get("/cluster/properties")}
        values["Name"] = self._topology.name
        values["SameSubnetDelay"] = round(timing.delay * 1000)
        values["SameSubnetThreshold"] = timing.threshold
        values |= self._topology.properties
        await self._api.patch("/cluster/properties", {name: values.get(name)})
        # The property has replaced the nodes' own values, which a first start sets after it.
        keys = {key for key, default in CLUSTER_DEFAULTS.items() if default == name}
        for node in await self._members() & self._topology.nodes.keys():
            if own := self._topology.nodes[node].model_dump(include=keys, exclude_defaults=True):
                await self._api.patch(path("nodes", node, "settings"), own)

    async def _rename_network(self, change: Change) -> None:
        name = change.path[1]
        shown = self._topology.networks[name].display_name
        if shown or change.before:
            await self._api.post(path("networks", name, "rename"), {"name": shown or name})

    async def _set_migration_networks(self, _change: Change) -> None:
        lists = self._topology.migration_networks.model_dump(exclude_defaults=True)
        await self._api.put("/migration-networks", {**lists, "fallback": bool(lists)})

    # ---- Nodes

    async def _members(self) -> set[str]:
        return {row["name"] for row in await self._api.nodes()}

    async def _add_node(self, change: Change) -> None:
        name = change.path[1]
        await self._leave_to_programs(change)
        if name not in self._topology.members:
            return
        if name in self.unusable_nodes:
            raise LabError(self.unusable_nodes[name])
        if name not in await self._members():
            await with_retry(partial(self._api.post, "/nodes", {"node": name}))
        await until(f"{name} did not come up", partial(self._takes_vms, name), JOIN_TIMEOUT_S)
        await self._provisioner_with(nodes={name: self._topology.nodes[name]}).configure_nodes()
        if site := sites_of(self._topology).get(name):
            sites = (await self._api.get("/sites"))["sites"]
            await self._api.put("/sites", {"sites": sites | {name: site}})
        if self._topology.quorum.witness and not self._topology.quorum.mode:
            mode = (await self._api.get("/quorum"))["mode"]
            self._tell(f"the quorum mode stays {mode}: {advise('quorum set', 'MODE')} changes it")

    async def _takes_vms(self, name: str) -> bool | None:
        """Return True once the node has its lease, and reaches the volumes that are online."""
        usable = ("direct", "redirected")
        for volume in await self._api.get("/volumes"):
            users = {entry["node"] for entry in volume["nodes"] if entry["access"] in usable}
            if volume["state"] in usable and name not in users:
                return None
        nodes = [row for row in await self._api.nodes() if row["state"] in ("Up", "Paused")]
        return any(row["name"] == name and row["lease_s"] for row in nodes) or None

    async def _set_node(self, change: Change) -> None:
        _, name, key = change.path
        value = getattr(self._topology.nodes[name], key)
        if change.now is None and key in CLUSTER_DEFAULTS:
            rows = await self._api.get("/cluster/properties")
            value = {row["name"]: row["value"] for row in rows}.get(CLUSTER_DEFAULTS[key], value)
        if key == "weight":
            await with_retry(partial(self._api.patch, path("nodes", name), {key: value}))
        else:
            await self._api.patch(path("nodes", name, "settings"), {key: value})

    # ---- Storage

    async def _add_luns(self, change: Change) -> None:
        san = self._topology.san
        assert san is not None
        if change.before is not None and change.now != "volume":
            await self._require_out_of_use(change)
        luns = [lun for lun in san.luns if change.path[2:3] in ((), (lun.name,))]
        await self._provisioner_with(san=san.model_copy(update={"luns": luns})).add_disks()
        actual = {row["disk_id"]: row["name"] for row in await self._api.get("/volumes")}
        for lun, expected in volume_names(self._topology).items():
            name = actual.get(self.provisioner.luns[lun], expected)
            if name != expected:
                self._tell(f"the volume on {lun} is {name}, and would be {expected} in a new lab")

    async def _require_out_of_use(self, change: Change) -> None:
        for row in await self._api.get("/disks"):
            if row["id"] == self.provisioner.luns[change.path[2]] and row["clustered"]:
                if row["volume"]:
                    self._advise(by_commands("csv remove"))
                if change.now is None and row["role"] != DiskRole.WITNESS.value:
                    self._advise(by_commands("disk remove"))

    async def _name_volume(self, change: Change) -> None:
        lun = change.path[2]
        name = volume_names(self._topology).get(lun)
        for row in await self._api.get("/volumes"):
            if row["disk_id"] == self.provisioner.luns[lun] and name not in (None, row["name"]):
                await self._api.post(path("volumes", row["name"], "rename"), {"name": name})

    async def _create_vhd(self, change: Change) -> None:
        location = change.path[1]
        await self._provisioner_with(vhds={location: self._topology.vhds[location]}).create_vhds()

    async def _compare_vhd(self, change: Change) -> None:
        location = change.path[1]
        row = find_vhd(location, await self._api.get("/vhds"))
        self._advise(vhd_remedy(change.path[-1], self._topology.vhds.get(location), row))

    # ---- VMs

    async def _vm_names(self) -> list[str]:
        return [row["name"] for row in await self._api.vms()]

    def _renames(self) -> dict[str, str]:
        before = self.applied.settings.get("vms", {})
        if before.keys() <= self._topology.vms.keys():
            return {}
        return find_renames(before, settings_of(self._topology).get("vms", {}))

    async def _require_renamed(self, name: str) -> None:
        """Keep a blank VM from taking the place of one that only the file has renamed."""
        for new, old in self._renames().items():
            if name in (old, new) and old in await self._vm_names():
                reason = f"{new} seems to be {old}. If it is not, remove {old} in a separate edit"
                self._advise(Remedy(f"{reason}. If it is", ("vm rename",)))

    def _settings_of_vm(self, name: str) -> Settings:
        alone = self._topology.model_copy(update={"vms": {name: self._topology.vms[name]}})
        settings: Settings = settings_of(alone)["vms"][name]
        return settings

    async def _find_vm(self, name: str) -> Vm | None:
        return next((row for row in await self._api.vms() if same_name(row["name"], name)), None)

    async def _require_vm(self, name: str) -> Vm:
        if (row := await self._find_vm(name)) is None:
            raise LabError("the VM has been deleted or renamed: do the same in the file")
        return row

    async def _create_vm(self, change: Change) -> None:
        name = change.path[1]
        applied = self.applied
        if name not in applied.unfinished_vms:
            await self._require_renamed(name)
            applied.unfinished_vms.append(name)
            applied.settings = with_change(applied.settings, change)
            self.save(applied)
        provisioner = self._provisioner_with(vms={name: self._topology.vms[name]}, vhds={})
        await replace(provisioner, journal=set(STEPS_WITHOUT_VMS)).run_steps(CONTENT_STEPS)
        applied.unfinished_vms.remove(name)

    async def _set_vm(self, change: Change) -> None:
        name, key = change.path[1:3]
        row = await self._require_vm(name)
        vm = self._topology.vms[name]
        before = self.applied.settings["vms"][name]
        now = self._settings_of_vm(name)
        edited = {
            other: SETTINGS[other].default if value is None else value
            for other, value in vm
            if other in SETTINGS and before.get(other) != now.get(other)
        }
        edited = {
            other: edited[other] for other in edited if not has_value(row, other, edited[other])
        }
        if vm.adapters is not None:
            edited.pop("switch", None)  # they have taken its place
        if key not in edited:
            return
        if len(edited) > 1:  # some are valid only together, such as the limits of dynamic memory
            with contextlib.suppress(RequestRefused):
                await self._api.patch(path("vms", name), edited)
                return
        await self._patch_vm(change, {key: edited[key]})

    async def _set_program(self, change: Change) -> None:
        name, key = change.path[1:3]
        row = await self._require_vm(name)
        entry = change.path[-1]
        if key == "command":
            await self._patch_vm(change, {key: change.now or []})
        elif key == "cap_add":
            await self._patch_vm(change, {"remove_cap_add": row["cap_add"], key: change.now or []})
        elif change.now is None:
            await self._patch_vm(change, {f"remove_{key}": [entry]})
        elif key == "files":
            await self._patch_vm(change, {key: read_files(name, {entry: change.now})})
        else:
            await self._patch_vm(change, {key: {entry: change.now}})

    async def _compare_image(self, change: Change) -> None:
        from lab.oci.convert import is_source_of  # deferred: few labs need it

        name = change.path[1]
        row = await self._require_vm(name)
        disk = row["disk_image"] if row.get("container_image") else None
        if change.now is None and disk is None:
            return
        with contextlib.suppress(Refused):  # the image cannot be read
            if change.now and disk and await asyncio.to_thread(is_source_of, change.now, disk):
                return
        self._advise_replacement(change)

    async def _patch_vm(self, change: Change, body: dict[str, Any]) -> None:
        name = change.path[1]
        try:
            await self._api.patch(path("vms", name), body)
        except RequestRefused as refusal:
            if refusal.code == ErrorCode.FIXED_SETTING:
                if "version" in body:
                    await self._advise_upgrade(change)
                self._advise_replacement(change)
            if refusal.code != ErrorCode.VM_ON:
                raise
            raise LabError(
                f"the VM must be off: shut it down, and then run {self.again}. Its disks are kept"
            ) from refusal

    async def _set_role(self, change: Change) -> None:
        _, name, part, key = change.path
        await self._require_vm(name)
        if part == "group":
            route = path("groups", name)
            default = GROUP[key].default
        else:
            resource = MACHINE if part == "resource" else CONFIGURATION
            route = path("resources", default_name(VmName(name), resource))
            default = RESOURCE[key].default
        value = default if change.now is None else change.now
        await self._api.patch(route, {"settings": {key: value}})

    async def _compare_vm(self, change: Change) -> None:
        name, key = change.path[1:3]
        row = await self._require_vm(name)
        tree = await self._api.get(path("vms", name, "checkpoints"))
        edited = EditedVm(
            before=self.applied.settings["vms"][name],
            now=self._settings_of_vm(name),
            wanted=self._topology.vms[name],
            row=row,
            checkpoints=[checkpoint["name"] for checkpoint in tree["checkpoints"]],
            has_volumes=bool(await self._api.get("/volumes")),
        )
        remedy = vm_remedy(key, edited)
        if remedy is ONLY_NEW_VM:
            self._advise_replacement(change)
        self._advise(remedy)

    async def _require_deleted(self, change: Change) -> None:
        name = change.path[1]
        await self._require_renamed(name)
        if await self._find_vm(name) is not None:
            self._advise(Remedy("up deletes no VM", ("vm delete --keep-disks",)))

    async def _advise_upgrade(self, change: Change) -> None:
        versions = (await self._api.get("/cluster"))["release"]["vm_versions"]
        if change.now in versions[-1:]:
            self._advise(by_commands("vm upgrade"))

    def _advise_replacement(self, change: Change) -> None:
        self.applied.replaceable_vms.append(change.path[1])
        self._advise(ONLY_NEW_VM)

    # ---- Affinity rules and group sets

    async def _require_rule_gone(self, change: Change) -> None:
        section, name = change.path
        if await self._exists(section, name):
            self._advise(Remedy("up deletes no rule", (f"{RULE_COMMANDS[section]} delete",)))

    async def _create_rule(self, change: Change) -> None:
        """Create a rule or a set, and before it the new sets that it may depend on."""
        section, name = change.path
        route = _route(section)
        existing = NameIndex(row["name"] for row in await self._api.get(route))
        known = self.applied.settings.get(section, {})
        bodies = {body["name"]: body for at, body in rule_requests(self._topology) if at == route}
        for provider in bodies[name].get("providers", ()):
            provider = NameIndex(bodies).resolve(provider)
            if provider not in known:
                await self._create_rule(replace(change, path=(section, provider)))
        if name not in existing:
            await self._api.post(route, bodies[name])

    async def _set_rule(self, change: Change) -> None:
        section, name, key = change.path
        value = getattr(self._topology, section)[name].model_dump(mode="json")[key]
        body = {key: value}
        rows = [row for row in await self._api.get(_route(section)) if same_name(row["name"], name)]
        if any(row.get(key) == value for row in rows):
            return
        if isinstance(value, list):
            members = NameIndex(member for row in rows for member in row[key])
            before = change.before or []
            added = [member for member in value if member not in before]
            removed = [member for member in before if member not in NameIndex(value)]
            body = {
                f"add_{key}": [member for member in added if member not in members],
                f"remove_{key}": [member for member in removed if member in members],
            }
        await self._api.patch(_route(section) + path(name), body)


_STEPS: Mapping[str, Callable[[Applier, Change], Awaitable[None]]] = {
    "timing": Applier._set_property,
    "properties": Applier._set_property,
    "networks.* added": Applier._rename_network,
    "networks.*.display_name": Applier._rename_network,
    "migration_networks": Applier._set_migration_networks,
    "nodes.* added": Applier._add_node,
    "nodes reordered": Applier._leave_to_programs,
    **{f"nodes.*.{key}": Applier._set_node for key in ("weight", *HOST_SETTINGS)},
    "nodes.*.switch_types": Applier._compare_cluster,
    "nodes.*.uplinks": Applier._compare_cluster,
    "san added": Applier._add_luns,
    "san.luns.*.use": Applier._add_luns,
    "san.luns.* added": Applier._add_luns,
    "san.luns.*.folder": Applier._name_volume,
    "vhds.* added": Applier._create_vhd,
    "vhds": Applier._compare_vhd,
    **{f"vms.*.{key}": Applier._set_vm for key in SETTINGS},
    **{f"vms.*.{key}": Applier._set_role for key in ROLE_KEYS},
    **{f"vms.*.{key}": Applier._set_program for key in VM_PROGRAM_KEYS},
    "vms.*.container_image": Applier._compare_image,
    "vms.* added": Applier._create_vm,
    "vms.* removed": Applier._require_deleted,
    "vms": Applier._compare_vm,
    "affinity_rules.* added": Applier._create_rule,
    "affinity_rules.* removed": Applier._require_rule_gone,
    "affinity_rules": Applier._set_rule,
    "group_sets.* added": Applier._create_rule,
    "group_sets.* removed": Applier._require_rule_gone,
    "group_sets": Applier._set_rule,
}
"""In running order. A change takes the first step whose pattern it matches."""

_RANKS = {pattern: rank for rank, pattern in enumerate(_STEPS, start=1)}


def _rank(change: Change) -> int:
    return change.look_up(_RANKS) or 0


def _route(section: str) -> str:
    return path(section.replace("_", "-"))
