"""What each write operation of the API does to the model, by its OpenAPI operation id.

A transition assigns the fields whose new values it knows, and opens all others that the operation
may change. It thereby claims that every other compared field keeps its value.
"""

from collections.abc import Iterator, Mapping

from lab.verify.checker.model.checkpoints import CHECKPOINT_TRANSITIONS
from lab.verify.checker.model.fields import HOST_SETTINGS, RESOURCES, VM_SETTINGS, words
from lab.verify.checker.model.networks import CONNECT_VM, NETWORK_TRANSITIONS, create_vm_adapters
from lab.verify.checker.model.state import CLUSTER, Copy, Effect, Key, Target, key_of, name_key
from lab.verify.checker.model.steps import (
    EVERYTHING,
    Step,
    Transition,
    Unknown,
    all_of,
    always,
    assign,
    assigns,
    awaits,
    create,
    creates,
    delete,
    deletes,
    exactly,
    if_given,
    leave_open,
    opens,
    opens_all,
    sets,
)
from lab.verify.checker.model.storage import (
    ANY_FILE,
    FILES_COME_AND_GO,
    STORAGE_TRANSITIONS,
    create_vm_disks,
    create_vm_home,
    delete_vm_disks,
    rename_disk,
    rename_vm_of_disks,
)
from lab.verify.checker.record import Value

RULE_KINDS = ("affinity rule", "group set")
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


def effects_of(step: Step) -> list[Effect]:
    """Return the effects that a request has if it is accepted."""
    request = step.request
    transition = TRANSITIONS.get(request.operation)
    own_name = str(step.model.value(CLUSTER, "name"))
    is_for_another = request.cluster is not None and name_key(request.cluster) != name_key(own_name)
    if request.body is None or transition is None or is_for_another:
        return list(EVERYTHING)
    return list(exactly(transition, always(*EVERYTHING))(step))


# ---- VMs, groups and resources


def _rename_vm(step: Step) -> Iterator[Effect]:
    """A resource follows the VM's name only if it has none of its own."""
    old = step.key("vm")
    new = key_of("vm", str(step.given("name")))
    yield Copy(Target(*new), old)
    yield assign(new, "name", step.given("name"))
    yield from leave_open(new, *(f"{part}.name" for part in RESOURCES))
    if old != new:
        yield from delete(old)


def _new_vm(step: Step) -> Iterator[Effect]:
    """It inherits nothing from an earlier VM of its name."""
    name = str(step.given("name"))
    vm = key_of("vm", name)
    blank: dict[str, Value] = dict.fromkeys((*OWNER_LISTS, "group.antiaffinityclassnames"), ())
    blank |= {"group.priority": 2000, "notes": "", "tags": ""}
    blank |= {"checkpoints": (), "parent_checkpoint_id": None}
    yield from (assign(vm, field, blank[field]) for field in blank.keys() - step.body.keys())
    for part, resource_type in RESOURCES.items():
        yield assign(vm, f"{part}.name", f"{resource_type} {name}")
    if step.body.get("ha") is False:
        yield assign(vm, "clustered", False)
    if "iso" in step.body:
        yield assign(vm, "dvds", (str(step.body["iso"]),))


def _assign_settings(step: Step, vm: str | None, prefix: str) -> Iterator[Effect]:
    """A list has each name once, and a node in its own spelling."""
    key = ("vm", vm)
    for setting, value in step.body.items():
        field = f"{prefix}.{setting}".lower()
        if isinstance(value, tuple) and setting.lower() in NODE_LISTS:
            nodes = [step.model.value(key_of("node", name), "name") for name in value]
            if None in nodes:
                yield from leave_open(key, field)
                continue
            yield assign(key, field, tuple(dict.fromkeys(map(str, nodes))))
        elif isinstance(value, tuple):
            yield assign(key, field, tuple(dict.fromkeys(value)))
        else:
            yield assign(key, field, value)


def _find_resource(step: Step) -> list[tuple[str | None, str]]:
    """Return the VM and the part that a resource is, or all that it may be."""
    wanted = name_key(step.request.subject)
    matches: list[tuple[str | None, str]] = [
        (key[1], part)
        for key in step.model.objects
        for part in RESOURCES
        if name_key(str(step.model.value(key, f"{part}.name"))) == wanted
    ]
    return matches if len(matches) == 1 else [(None, part) for part in RESOURCES]


def _set_resource(step: Step) -> Iterator[Effect]:
    for vm, part in _find_resource(step):
        yield from _assign_settings(step, vm, part)


def _rename_vm_resource(step: Step) -> Iterator[Effect]:
    for vm, part in _find_resource(step):
        yield assign(("vm", vm), f"{part}.name", step.given("name"))
        if vm is None:
            yield from leave_open(("disk", None), "name")
            yield from leave_open(("volume", None), "disk")


# ---- Affinity rules and group sets


def _replace_member(is_renamed: bool) -> Transition:
    """A VM that is renamed stays in its rules and sets. One that loses its group leaves them."""

    def transition(step: Step) -> Iterator[Effect]:
        old = step.key("vm")[1]
        for kind in RULE_KINDS:
            for key, groups in step.known_of_all(kind, "groups").items():
                if not isinstance(groups, tuple):
                    raise Unknown
                others = [name for name in groups if name_key(name) != old]
                if len(others) < len(groups):
                    others += [str(step.given("name"))] if is_renamed else []
                    yield assign(key, "groups", tuple(sorted(others)))

    return exactly(transition, all_of(*(opens_all(kind, "groups") for kind in RULE_KINDS)))


def _members(kind: str, field: str, member_kind: str) -> Transition:
    """A new rule or set has the listed members, and an old one gains and loses those listed."""

    def spelled(step: Step, name: str) -> set[str]:
        keys = [step.key(member_kind, each) for each in step.given_list(name)]
        return {str(step.known(key, "name")) for key in keys}

    def key(step: Step) -> Key:
        return key_of(kind, step.request.subject or str(step.given("name")))

    def transition(step: Step) -> Iterator[Effect]:
        if step.request.subject:
            members = {*step.known_list(key(step), field), *spelled(step, f"add_{field}")}
            members -= spelled(step, f"remove_{field}")
        else:
            members = spelled(step, field)
        yield assign(key(step), field, tuple(sorted(members)))

    return exactly(transition, lambda step: leave_open(key(step), field))


# ---- The cluster and its nodes


def _set_properties(step: Step) -> Iterator[Effect]:
    """Text in place of a number or of a choice is parsed, so its result is left open."""
    for given, value in step.body.items():
        name = given.lower()
        is_number = type(value) is int and type(step.model.value(CLUSTER, name)) is int
        is_text = isinstance(value, str) and name in ("name", "description")
        for field in {name, PROPERTY_ALIASES.get(name, name)}:
            is_exact = is_number or is_text
            yield from [assign(CLUSTER, field, value)] if is_exact else leave_open(CLUSTER, field)
        if name in INHERITED_BY_NODES:
            yield from leave_open(("node", None), INHERITED_BY_NODES[name])


def _set_sites(step: Step) -> Iterator[Effect]:
    sites = {
        step.key("node", name): step.given(f"sites.{name}") for name in step.given_list("sites")
    }
    for node in step.known_of_all("node", "name"):
        yield assign(node, "site", sites.get(node, ""))


def _set_quorum(step: Step) -> Iterator[Effect]:
    yield from leave_open(CLUSTER, "quorum.")
    yield assign(CLUSTER, "quorum.mode", step.given("mode"))
    yield assign(CLUSTER, "quorum.witness_kind", step.body.get("witness.kind", ""))


def _join_node(step: Step) -> Iterator[Effect]:
    """A node may be given by its full name or by its address."""
    name = str(step.given("node"))
    if "." in name:
        raise Unknown
    return create(key_of("node", name))


def _shut_down_node(step: Step) -> Iterator[Effect]:
    """Its drain pauses the node until it stops. A node that a user has paused stays so."""
    if not step.known(step.key("node"), "paused"):
        raise Unknown
    return iter(())


# ---- The table

SHOWN_BY_RELEASE = ("version", "critical_error_action")
PLAIN_VM_SETTINGS = (*(name for name in VM_SETTINGS if name not in SHOWN_BY_RELEASE), "compatible")
PLAIN_HOST_SETTINGS = tuple(name for name in HOST_SETTINGS if name != "migration_networks")
RULE_SETTINGS = ("type", "enabled", "soft")
SET_SETTINGS = ("startup_setting", "startup_count", "startup_delay", "is_global")
ROLE = ("group.", "machine.", "configuration.")
OWNER_LISTS = ("group.preferredowners", *(f"{part}.possibleowners" for part in RESOURCES))

_RULE_GROUPS = _members("affinity rule", "groups", "vm")
_SET_MEMBERS = all_of(
    _members("group set", "groups", "vm"), _members("group set", "providers", "group set")
)
_ANY_QUORUM = opens_all("cluster", "quorum.")

CHANGE_NO_COMPARED_FIELD = words("""
    startVm stopVm pauseVm resumeVm shutDownVm saveVm discardState moveStoppedVm resetMetering
    startGroup stopGroup moveGroup refreshGroup resetGroupFailures
    startResource stopResource failResource
    startNode stopNode stopNodeVms clearQuarantine startCluster stopCluster reportIgnored
    cancelAttempt cancelStorageMove cancelTransfer cancelJob compareImport
    estimateVm estimateDrain startRecording readRecording validate cancelValidation
    moveDisk forceDisk clearReservation moveVolume checkVolume reserveSpace compactVhd mountVhd
""")

TRANSITIONS: Mapping[str, Transition] = {
    **dict.fromkeys(CHANGE_NO_COMPARED_FIELD, always()),
    **STORAGE_TRANSITIONS,
    **CHECKPOINT_TRANSITIONS,
    **NETWORK_TRANSITIONS,
    "createVm": all_of(
        creates("vm", *PLAIN_VM_SETTINGS, "seed", memory="memory_bytes"),
        _new_vm,
        exactly(create_vm_home, always()),
        create_vm_adapters,
        exactly(create_vm_disks, ANY_FILE),
    ),
    "setVm": all_of(
        assigns("vm", *PLAIN_VM_SETTINGS, memory="memory_bytes"),
        CONNECT_VM,
        if_given("critical_error_action", opens("vm", "critical_error_action")),
        if_given("cap_add", opens("vm", "cap_add")),
        if_given("remove_cap_add", opens("vm", "cap_add")),
    ),
    "renameVm": all_of(
        _replace_member(is_renamed=True),
        exactly(rename_vm_of_disks, opens_all("vhd", "vm")),
        exactly(_rename_vm, opens_all("vm", "")),
    ),
    "deleteVm": all_of(
        _replace_member(is_renamed=False), exactly(delete_vm_disks, ANY_FILE), deletes("vm")
    ),
    "updateVmVersion": opens("vm", *SHOWN_BY_RELEASE),
    "makeVmHighlyAvailable": all_of(opens("vm", *ROLE), sets("vm", "clustered", True)),
    "removeVmRole": all_of(
        _replace_member(is_renamed=False), opens("vm", *ROLE), sets("vm", "clustered", False)
    ),
    "setGroup": lambda step: _assign_settings(step, step.find("vm"), "group"),
    "setResource": _set_resource,
    "renameResource": exactly(rename_disk, _rename_vm_resource),
    "createAffinityRule": all_of(creates("affinity rule", *RULE_SETTINGS), _RULE_GROUPS),
    "setAffinityRule": all_of(assigns("affinity rule", *RULE_SETTINGS), _RULE_GROUPS),
    "deleteAffinityRule": deletes("affinity rule"),
    "createGroupSet": all_of(creates("group set", *SET_SETTINGS), _SET_MEMBERS),
    "setGroupSet": all_of(assigns("group set", *SET_SETTINGS), _SET_MEMBERS),
    "deleteGroupSet": deletes("group set"),
    "setProperties": _set_properties,
    "setSites": exactly(_set_sites, opens_all("node", "site")),
    "setQuorum": all_of(exactly(_set_quorum, _ANY_QUORUM), opens_all("disk", "")),
    "setHostSettings": all_of(
        assigns("node", *PLAIN_HOST_SETTINGS),
        if_given("migration_networks", opens("node", "migration_networks")),
    ),
    "setDefaultPaths": assigns("node", "vm_path", "vhd_path"),
    "weighNode": assigns("node", "weight"),
    "limitNode": assigns("node", rate="migration_rate_bytes_per_s"),
    "pauseNode": sets("node", "paused", True),
    "resumeNode": sets("node", "paused", False),
    "shutDownNode": exactly(_shut_down_node, all_of(opens("node", "paused"), awaits("node"))),
    "joinNode": all_of(exactly(_join_node, opens_all("node", "")), _ANY_QUORUM, FILES_COME_AND_GO),
    "evictNode": all_of(
        deletes("node"), _ANY_QUORUM, FILES_COME_AND_GO, opens_all("vm", *OWNER_LISTS)
    ),
    "forceQuorum": all_of(opens_all("cluster", ""), opens_all("node", "weight")),
    "updateFunctionalLevel": all_of(  # the new release has other defaults
        opens_all("cluster", ""),
        opens_all("node", *HOST_SETTINGS),
        opens_all("vm", *SHOWN_BY_RELEASE, *ROLE),
    ),
    "setInstallation": lambda step: leave_open(
        key_of("node", step.request.subject), *HOST_SETTINGS
    ),
    **dict.fromkeys(("clearNode", "addCluster"), always()),
    **dict.fromkeys(("formCluster", "removeCluster"), always(*EVERYTHING)),
}
