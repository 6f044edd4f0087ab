"""Turns the API's objects into the fields that the checker's model compares."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.verify.checker.model.fields import COMPARED, RESOURCES, SWITCH_SETTINGS, exempt_fields
from lab.verify.checker.model.networks import switch_prefix
from lab.verify.checker.model.state import name_key, path_key
from lab.verify.checker.model.steps import COMPLETED, FAILED, IN_DOUBT
from lab.verify.checker.record import Shown
from lab.verify.recording.facts import facts_of, lost_links
from lab.verify.recording.requests import as_values

Data = Mapping[str, Any]
Fields = Iterator[tuple[str, Any]]

PLAIN_KINDS = {
    "/networks": "network",
    "/volumes": "volume",
    "/affinity-rules": "affinity rule",
    "/group-sets": "group set",
}


@dataclass(frozen=True, slots=True)
class Rows:
    """The answers of one reading."""

    vms: Sequence[Data]
    lists: Mapping[str, Any]
    """By path."""

    trees: Mapping[str, Data]
    switches: Mapping[str, Sequence[Data]]
    """The checkpoints by VM and the switches by node, of those that were asked."""


def shown_objects(rows: Rows) -> list[Shown]:
    lists = rows.lists
    groups = {group["name"]: group for group in lists["/groups"]}
    objects = [_shown_cluster(lists)]
    for vm in rows.vms:
        line = shown_vm(vm, groups.get(vm["name"]), rows.trees.get(vm["name"]))
        if "protected_networks" in lists["/cluster"]["features"] and (
            lost := tuple(lost_links(vm, lists["/networks"], rows.switches))
        ):
            line = replace(line, facts=line.facts | {"lost_links": lost})
        objects.append(_without_passing_addresses(line, lists))
    for list_path, kind in PLAIN_KINDS.items():
        objects += (shown_object(kind, row) for row in lists.get(list_path, ()))
    objects += (_shown_node(row, rows) for row in lists["/nodes"])
    objects += (_shown_disk(row) for row in lists["/disks"] if row["clustered"])
    return [*objects, *_shown_vhds(rows)]


def _pick(response: str, row: Data) -> dict[str, Any]:
    return {name: row[name] for name in COMPARED[response] if name in row}


def shown_object(kind: str, row: Data) -> Shown:
    fields = _pick(kind, row)
    if row.get("auto_metric"):  # it then follows the roles and the metrics of all networks
        del fields["metric"]
    facts = facts_of(kind, row)
    return Shown(at=0.0, kind=kind, name=row["name"], fields=as_values(fields), facts=facts)


def _shown_cluster(lists: Mapping[str, Any]) -> Shown:
    fields = {row["name"]: row["value"] for row in lists["/cluster/properties"] if row["writable"]}
    migration = _pick("migration networks", lists["/migration-networks"])
    fields |= {f"migration.{name}": value for name, value in migration.items()}
    quorum = lists["/quorum"]
    if not quorum["pending"]:
        witness = quorum["witness"] or {}
        fields["quorum.mode"] = quorum["mode"]
        fields |= {f"quorum.witness_{name}": witness.get(name, "") for name in ("kind", "name")}
    return Shown(at=0.0, kind="cluster", name="", fields=as_values(fields))


def _shown_node(node: Data, rows: Rows) -> Shown:
    """A node is busy while it may be paused for its shutdown."""
    fields = _pick("node", node)
    fields["site"] = rows.lists["/sites"]["sites"].get(node["name"], "")
    if (switches := rows.switches.get(node["name"])) is not None:
        fields["switches"] = sorted(name_key(switch["name"]) for switch in switches)
        for switch in switches:
            prefix = switch_prefix(switch["name"])
            fields |= {prefix + name: switch[name] for name in SWITCH_SETTINGS}
            fields[f"{prefix}net_adapter"] = name_key(switch["net_adapter"])
            fields.update(adapter_fields(switch["host_adapters"], f"{prefix}adapter."))
    is_busy = node["paused"] and not node["stopped"]
    line = Shown(at=0.0, kind="node", name=node["name"], fields=as_values(fields), is_busy=is_busy)
    return replace(line, facts=facts_of("node", node))


def _shown_disk(disk: Data) -> Shown:
    """Only a shared volume's name counts. A VM's own disk gets and loses one with that VM."""
    fields = _pick("disk", disk)
    if disk["role"] != "Cluster Shared Volume":
        fields["volume"] = ""
    is_busy = disk["state"].endswith("Pending")
    return Shown(at=0.0, kind="disk", name=disk["id"], fields=as_values(fields), is_busy=is_busy)


def disk_path(disk: Data) -> str:
    return f"{disk['volume']}/{disk['path']}"


def _shown_vhds(rows: Rows) -> Iterator[Shown]:
    """Those on a VM's own cluster disk are left out, because they come and go with that."""
    volumes = {volume["name"] for volume in rows.lists["/volumes"]}
    opened = {disk_path(disk) for vm in rows.vms if vm["state"] == "Online" for disk in vm["disks"]}
    for vhd in rows.lists["/vhds"]:
        if vhd["volume"] in volumes or ":" in vhd["volume"]:
            fields = {
                "size_bytes": vhd["size_bytes"],
                "kind": vhd["kind"],
                "parent": path_key(vhd["parent"] or ""),
                "vm": name_key(vhd["vm"] or ""),
                "missing": vhd.get("missing", False),
            }
            fields |= {"has_file": True} if disk_path(vhd) in opened else {}
            yield Shown(at=0.0, kind="vhd", name=disk_path(vhd), fields=fields)


def shown_vm(vm: Data, group: Data | None, tree: Data | None = None) -> Shown:
    """Return a VM with the fields of its devices, its checkpoints, its group and its resources."""
    fields = _pick("vm", vm)
    fields.update(adapter_fields(fields.pop("adapters", ()), "adapter."))
    fields.update(_drive_fields(fields.pop("disks", ()), fields.pop("drives", ())))
    fields["home"] = path_key(fields.get("home", ""))
    fields["checkpoints"] = [each["id"] for each in tree["checkpoints"]] if tree else []
    for checkpoint in tree["checkpoints"] if tree else ():
        values = _pick("checkpoint", checkpoint)
        fields |= {f"checkpoint.{checkpoint['id']}.{name}": values[name] for name in values}
    if vm.get("guest") != "linux":  # another VM has ports only while it is forwarded to
        fields.pop("ports", None)
    jobs = dict(_ended_jobs(vm, tree)) or None
    line = Shown(at=0.0, kind="vm", name=vm["name"], is_busy=_is_busy(vm), jobs=jobs)
    if group is not None:
        fields.update(_group_fields(group))
        is_busy = line.is_busy or group["move_pending"] or group["moving_to"] is not None
        is_online = group["state"] == "Online"
        line = replace(line, is_busy=is_busy, owner=group["owner"], is_online=is_online)
    return replace(line, fields=as_values(fields), facts=facts_of("vm", vm))


def adapter_fields(adapters: Sequence[Data], prefix: str) -> Fields:
    yield f"{prefix}numbers", [adapter["number"] for adapter in adapters]
    for adapter in adapters:
        for name, value in _pick("adapter", adapter).items():
            yield f"{prefix}{adapter['number']}.{name}", value


def _drive_fields(disks: Sequence[Data], drives: Sequence[Data]) -> Fields:
    yield "disks", [path_key(disk_path(disk)) for disk in disks]
    yield "dvds", [drive["path"] or "" for drive in drives if drive["kind"] == "dvd"]
    for kind in ("disk", "dvd"):
        yield f"{kind}_slots", [drive["slot"] for drive in drives if drive["kind"] == kind]


def _without_passing_addresses(vm: Shown, lists: Mapping[str, Any]) -> Shown:
    """Leave out the addresses that the VM's next start may replace.

    In a strict lab these are its dynamic MAC addresses. A lab that was copied or resumed may have
    left the loopback subnet of its IP address.
    """
    address = str(vm.fields.get("address"))
    subnets = {
        tuple(each.split(".")[:2])
        for node in lists["/nodes"]
        for each in node["addresses"].values()
    }
    has_left = address.startswith("127.") and tuple(address.split(".")[:2]) not in subnets
    if not has_left and "mac_regeneration" not in lists["/cluster"]["features"]:
        return vm
    fields = {
        name: value
        for name, value in vm.fields.items()
        if not name.endswith(".mac") or vm.fields[name.removesuffix("mac") + "static_mac"]
    }
    if has_left:
        del fields["address"]
    return replace(vm, fields=fields)


def _ended_jobs(vm: Data, tree: Data | None) -> Fields:
    for name, job in (("move", vm["storage_move"]), ("transfer", vm["transfer"])):
        if job is not None and job["outcome"] is not None:
            outcome = COMPLETED if job["outcome"] == "completed" else FAILED
            yield f"{name} {job[name]}", (outcome, "")
    if tree is not None and tree["job"] is None:
        # The next job may have replaced `last_job` already. A job's number is its time in ms.
        for checkpoint in tree["checkpoints"]:
            yield f"job {int(checkpoint['created_at'] * 1000)}", (COMPLETED, checkpoint["id"])
    if tree is not None and (job := tree["last_job"]) is not None:
        outcome = IN_DOUBT if job["partly_done"] else FAILED if job["reason"] else COMPLETED
        yield f"job {job['job']}", (outcome, job["checkpoint"] or "")


def _group_fields(group: Data) -> Fields:
    exempt = exempt_fields("group")
    for name, value in group["settings"].items():
        if name not in exempt:
            yield f"group.{name}", value
    for part, resource_type in RESOURCES.items():
        for resource in group["resources"]:
            if resource["type"] == resource_type:
                yield f"{part}.name", resource["name"]
                yield from ((f"{part}.{key}", value) for key, value in resource["settings"].items())


def _is_busy(vm: Data) -> bool:
    """An import that has failed is busy until its VM has been removed."""
    transfer = vm["transfer"]
    is_importing = transfer is not None and transfer["kind"] == "import"
    is_moving = vm["storage_move"] is not None and vm["storage_move"]["outcome"] is None
    has_job = is_moving or vm["checkpoint_job"] is not None or vm["attempt"] is not None
    return has_job or (is_importing and transfer["outcome"] != "completed")
