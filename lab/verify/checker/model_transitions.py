"""What each write operation of the API does to the model, by its OpenAPI operation id.

A transition assigns the fields whose new values it knows, and opens all others that the operation
may change. It thereby claims that every other compared field keeps its value.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping

from lab.verify.checker.model import (
    CLUSTER,
    EXISTS,
    KINDS,
    Assign,
    Copy,
    Effect,
    Key,
    Model,
    Open,
    Target,
    key_of,
    name_key,
)
from lab.verify.checker.model_fields import ADAPTER_SETTINGS, HOST_SETTINGS, VM_SETTINGS, words
from lab.verify.checker.record import Request, Value

Body = Mapping[str, Value]
Transition = Callable[[Model, Request, Body], Iterable[Effect]]

EVERYTHING = tuple(Open(Target(kind, None)) for kind in KINDS)
RESOURCES = {"machine": "Virtual Machine", "configuration": "Virtual Machine Configuration"}
"""The prefix of a resource's fields in its VM, and its type."""

MEMBERS = (Open(Target("affinity rule", None, "groups")), Open(Target("group set", None, "groups")))
NODE_LISTS = ("preferredowners", "possibleowners")
PROPERTY_ALIASES = {
    "maximumparallelmigrations": "migrationspernode",
    "migrationspernode": "maximumparallelmigrations",
}
INHERITED_BY_NODES = {
    "migrationspernode": "migrations_max",
    "maximumparallelmigrations": "migrations_max",
    "migrationcompression": "migration_performance",
}


def effects_of(model: Model, request: Request) -> list[Effect]:
    """Return the effects that a request has if it is accepted."""
    transition = TRANSITIONS.get(request.operation)
    own_name = str(model.value(CLUSTER, "name"))
    is_for_another = request.cluster is not None and name_key(request.cluster) != name_key(own_name)
    if request.body is None or transition is None or is_for_another:
        return list(EVERYTHING)
    if request.body.get("dry_run"):
        return []
    return list(transition(model, request, request.body))


# ---- Building blocks


def _find(model: Model, kind: str, name: str) -> str | None:
    """Return the key of a name, or None if it may be an id or an alias of any object."""
    key = key_of(kind, name)
    return key[1] if model.value(key, EXISTS) else None


def _assign(kind: str, name: str | None, field: str, value: Value) -> Effect:
    target = Target(kind, name, field.lower())
    return Open(target) if name is None else Assign(target, value)


def assigns(kind: str, *same: str, **renamed: str) -> Transition:
    """The object in the path takes the body's values. `renamed` maps body keys to other fields."""
    fields = {name: name for name in same} | renamed

    def transition(model: Model, request: Request, body: Body) -> Iterator[Effect]:
        name = _find(model, kind, request.subject)
        for given in fields.keys() & body.keys():
            yield _assign(kind, name, fields[given], body[given])

    return transition


def opens(kind: str, *fields: str, given: str | None = None, by_job: bool = False) -> Transition:
    """These fields of the object in the path are left open, or only if the body has `given`."""

    def transition(model: Model, request: Request, body: Body) -> Iterator[Effect]:
        name = _find(model, kind, request.subject)
        if given is None or given in body:
            yield from (Open(Target(kind, name, field), by_job) for field in fields)

    return transition


def always(*effects: Effect) -> Transition:
    return lambda _model, _request, _body: effects


def opens_all(kind: str, *fields: str) -> Transition:
    """These fields of all objects of a kind are left open."""
    return always(*(Open(Target(kind, None, field)) for field in fields))


def all_of(*transitions: Transition) -> Transition:
    def transition(model: Model, request: Request, body: Body) -> Iterator[Effect]:
        for part in transitions:
            yield from part(model, request, body)

    return transition


def creates(kind: str, *same: str, **renamed: str) -> Transition:
    """A new object has the body's name and values. What the body leaves out is open."""
    fields = {name: name for name in ("name", *same)} | renamed

    def transition(_model: Model, _request: Request, body: Body) -> Iterator[Effect]:
        name = name_key(str(body["name"]))
        yield Open(Target(kind, name))
        yield _assign(kind, name, EXISTS, True)
        for given in fields.keys() & body.keys():
            yield _assign(kind, name, fields[given], body[given])

    return transition


def deletes(kind: str) -> Transition:
    def transition(model: Model, request: Request, _body: Body) -> Iterator[Effect]:
        name = _find(model, kind, request.subject)
        yield Open(Target(kind, name))
        yield _assign(kind, name, EXISTS, False)

    return transition


# ---- Operations with rules of their own


def _rename_vm(model: Model, request: Request, body: Body) -> Iterator[Effect]:
    """A resource follows the VM's name only if it has none of its own."""
    old = _find(model, "vm", request.subject)
    new = name_key(str(body["name"]))
    yield from MEMBERS
    if old is None:
        yield Open(Target("vm", None))
        return
    yield Copy(Target("vm", new), ("vm", old))
    yield _assign("vm", new, "name", body["name"])
    yield from (Open(Target("vm", new, f"{part}.name")) for part in RESOURCES)
    if old != new:
        yield Open(Target("vm", old))
        yield _assign("vm", old, EXISTS, False)


def _name_resources(_model: Model, _request: Request, body: Body) -> Iterator[Effect]:
    vm = str(body["name"])
    for part, resource_type in RESOURCES.items():
        yield _assign("vm", name_key(vm), f"{part}.name", f"{resource_type} {vm}")


def _import_vm(_model: Model, _request: Request, body: Body) -> Iterator[Effect]:
    yield Open(Target("vm", name_key(str(body["name"]))), by_job=True)


def _set_adapter(model: Model, request: Request, body: Body) -> Iterator[Effect]:
    """The API tidies the text of a setting, and a VLAN's or an isolation's mode resets its ids."""
    vm = _find(model, "vm", request.subject)
    number = str(body["adapter"])
    is_known = vm is not None and model.value(("vm", vm), f"adapter.{number}.name") is not None
    given = body.keys() & set(ADAPTER_SETTINGS)
    is_plain = all(type(body[name]) is bool for name in given)
    if is_known and is_plain:
        yield from (_assign("vm", vm, f"adapter.{number}.{name}", body[name]) for name in given)
    else:
        yield Open(Target("vm", vm, f"adapter.{number}." if is_known else "adapter."))
        yield Open(Target("vm", vm, "switch"))


def _assign_settings(model: Model, vm: str | None, prefix: str, body: Body) -> Iterator[Effect]:
    """A list has each name once, and a node in its own spelling."""
    for setting, value in body.items():
        field = f"{prefix}.{setting}".lower()
        if isinstance(value, tuple) and setting.lower() in NODE_LISTS:
            nodes = [model.value(key_of("node", name), "name") for name in value]
            if None in nodes:
                yield Open(Target("vm", vm, field))
                continue
            yield _assign("vm", vm, field, tuple(dict.fromkeys(map(str, nodes))))
        elif isinstance(value, tuple):
            yield _assign("vm", vm, field, tuple(dict.fromkeys(value)))
        else:
            yield _assign("vm", vm, field, value)


def _set_group(model: Model, request: Request, body: Body) -> Iterator[Effect]:
    return _assign_settings(model, _find(model, "vm", request.subject), "group", body)


def _find_resource(model: Model, name: str) -> list[tuple[str | None, str]]:
    """Return the VM and the part that a resource is, or all that it may be."""
    matches: list[tuple[str | None, str]] = []
    for part, resource_type in RESOURCES.items():
        key: Key = key_of("vm", name[len(resource_type) + 1 :])
        if name_key(str(model.value(key, f"{part}.name"))) == name_key(name):
            matches.append((key[1], part))
    return matches if len(matches) == 1 else [(None, part) for part in RESOURCES]


def _set_resource(model: Model, request: Request, body: Body) -> Iterator[Effect]:
    for vm, part in _find_resource(model, request.subject):
        yield from _assign_settings(model, vm, part, body)


def _rename_resource(model: Model, request: Request, body: Body) -> Iterator[Effect]:
    for vm, part in _find_resource(model, request.subject):
        yield _assign("vm", vm, f"{part}.name", body["name"])


def _set_properties(model: Model, _request: Request, body: Body) -> Iterator[Effect]:
    """Text in place of a number or of a choice is parsed, so its result is left open."""
    for given, value in body.items():
        name = given.lower()
        is_number = type(value) is int and type(model.value(CLUSTER, name)) is int
        is_text = isinstance(value, str) and name in ("name", "description")
        for field in {name, PROPERTY_ALIASES.get(name, name)}:
            target = Target(*CLUSTER, field)
            yield Assign(target, value) if is_number or is_text else Open(target)
        if name in INHERITED_BY_NODES:
            yield Open(Target("node", None, INHERITED_BY_NODES[name]))


# ---- The table

SHOWN_BY_RELEASE = ("version", "critical_error_action")
PLAIN_VM_SETTINGS = (*(name for name in VM_SETTINGS if name not in SHOWN_BY_RELEASE), "compatible")
PLAIN_HOST_SETTINGS = tuple(name for name in HOST_SETTINGS if name != "migration_networks")
RULE_SETTINGS = ("type", "enabled", "soft")
SET_SETTINGS = ("startup_setting", "startup_count", "startup_delay", "is_global")

_ADAPTERS = opens("vm", "adapter.", "switch", "boot_order")
_DRIVES = opens("vm", "boot_order", "scsi_controllers")
_ROLE = all_of(opens("vm", "group.", "machine.", "configuration."), always(*MEMBERS))


def _is_clustered(is_clustered: bool) -> Transition:
    def transition(model: Model, request: Request, _body: Body) -> Iterator[Effect]:
        yield _assign("vm", _find(model, "vm", request.subject), "clustered", is_clustered)

    return transition


CHANGE_NO_COMPARED_FIELD = words("""
    startVm stopVm pauseVm resumeVm shutDownVm saveVm discardState moveStoppedVm resetMetering
    startGroup stopGroup moveGroup refreshGroup resetGroupFailures
    startResource stopResource failResource
    pauseNode resumeNode startNode stopNode shutDownNode stopNodeVms clearQuarantine
    startCluster stopCluster setQuorum setSites setMigrationNetworks reportIgnored
    migrateVm moveStorage cancelAttempt cancelStorageMove cancelTransfer cancelJob
    exportVm compareImport
    estimateVm estimateDrain startRecording readRecording validate cancelValidation
    createCheckpoint deleteCheckpoint deleteCheckpoints renameCheckpoint exportCheckpoint
    createSwitch addHostAdapter setHostAdapter removeHostAdapter
    addDisk removeDisk moveDisk forceDisk clearReservation moveVolume checkVolume reserveSpace
    createVhd deleteVhd deleteVhdFile resizeVhd compactVhd mergeVhd setVhdParent convertVhd
    copyVhd moveVhd importVhd mountVhd
""")

MAY_CHANGE_EVERYTHING = (
    *("formCluster", "addCluster", "removeCluster", "forceQuorum", "updateFunctionalLevel"),
    *("joinNode", "evictNode", "clearNode", "setInstallation"),
)

TRANSITIONS: Mapping[str, Transition] = {
    **dict.fromkeys(CHANGE_NO_COMPARED_FIELD, always()),
    **dict.fromkeys(MAY_CHANGE_EVERYTHING, always(*EVERYTHING)),
    "createVm": all_of(
        creates("vm", *PLAIN_VM_SETTINGS, "seed", memory="memory_bytes"),
        _name_resources,
    ),
    "setVm": all_of(
        assigns("vm", *PLAIN_VM_SETTINGS, memory="memory_bytes"),
        opens("vm", "switch", "adapter.", given="switch"),
        opens("vm", "critical_error_action", given="critical_error_action"),
        opens("vm", "cap_add", given="cap_add"),
        opens("vm", "cap_add", given="remove_cap_add"),
    ),
    "renameVm": _rename_vm,
    "deleteVm": all_of(deletes("vm"), always(*MEMBERS)),
    "importVm": _import_vm,
    "updateVmVersion": opens("vm", *SHOWN_BY_RELEASE),
    "makeVmHighlyAvailable": all_of(_ROLE, _is_clustered(True)),
    "removeVmRole": all_of(_ROLE, _is_clustered(False)),
    "applyCheckpoint": opens("vm", "", by_job=True),
    "addAdapter": _ADAPTERS,
    "setAdapter": _set_adapter,
    "removeAdapter": _ADAPTERS,
    **dict.fromkeys(("addVmDisk", "removeVmDisk", "addDvdDrive", "setDrive"), _DRIVES),
    **dict.fromkeys(("removeDrive", "removeScsiController"), _DRIVES),
    "setGroup": _set_group,
    "setResource": _set_resource,
    "renameResource": _rename_resource,
    "setProperties": _set_properties,
    "setHostSettings": all_of(
        assigns("node", *PLAIN_HOST_SETTINGS),
        opens("node", "migration_networks", given="migration_networks"),
    ),
    "setDefaultPaths": assigns("node", "vm_path", "vhd_path"),
    "setMacRange": opens("node", "mac_minimum", "mac_maximum"),
    "weighNode": assigns("node", "weight"),
    "limitNode": assigns("node", rate="migration_rate_bytes_per_s"),
    "setNetwork": all_of(
        opens("network", "metric", "auto_metric", given="metric"),
        opens("network", "metric", given="auto_metric"),
        assigns(
            "network", "role", "metric", "auto_metric", migration_rate="migration_rate_bytes_per_s"
        ),
    ),
    "renameNetwork": assigns("network", name="display_name"),
    **dict.fromkeys(("setSwitch", "removeSwitch"), opens_all("vm", "switch", "adapter.")),
    "addVolume": all_of(opens_all("volume", ""), opens_all("cluster", "enablesharedvolumes")),
    **dict.fromkeys(("removeVolume", "renameVolume"), opens_all("volume", "")),
    "redirectVolume": assigns("volume", on="redirected"),
    "maintainVolume": assigns("volume", on="maintenance"),
    "maintainDisk": opens_all("volume", "maintenance"),
    "createAffinityRule": creates("affinity rule", *RULE_SETTINGS),
    "setAffinityRule": all_of(
        assigns("affinity rule", *RULE_SETTINGS), opens("affinity rule", "groups")
    ),
    "deleteAffinityRule": deletes("affinity rule"),
    "createGroupSet": creates("group set", *SET_SETTINGS),
    "setGroupSet": all_of(
        assigns("group set", *SET_SETTINGS), opens("group set", "groups", "providers")
    ),
    "deleteGroupSet": deletes("group set"),
}
