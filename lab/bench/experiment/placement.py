"""Choose the nodes and volumes for a case, so that it neither moves nor harms a user's VMs."""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from lab.bench.experiment import actions
from lab.bench.experiment.case import Case
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.testbed import Place
from lab.deploy.cluster import Data
from lab.topology.parts import check_property
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.names import Timing
from protocol.units import exact_size, plural

OWN_LAB_REMEDY = "omit --name and --api for a new lab"

LASTING_PROPERTIES = ("Name", "Retention", "SharedVolumes", "AutoBalancer", "ClusterLogSize")
"""Parts of the names of properties that rename, delete or move what a lab has."""

SAFE_LEASE_S_MIN = 2.0
SAFE_DELAY_S_MAX = 0.05
SAFE_BYTES_PER_S_MIN = 100_000_000 // 8


class PropertyUnavailable(Unsupported):
    """The cluster's version of Windows lacks a property."""


@dataclass(frozen=True, slots=True)
class Inventory:
    """What the API says of a cluster while the experiment has no VM in it."""

    nodes: Sequence[Node]
    quorum: Data
    properties: Mapping[str, int | str]
    vms: Sequence[Vm] = ()
    groups: Sequence[Data] = ()
    volumes: Sequence[Data] = ()
    switches: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def witness_holder(self) -> str | None:
        return (self.quorum["witness"] or {}).get("holder")

    def users_of(self, volume: Data) -> list[str]:
        """Return the VMs that have a disk on the volume and may be using it."""
        return [
            vm["name"]
            for vm in self.vms
            if vm["state"] != "Offline"
            if any(disk["volume"] == volume["name"] for disk in vm["disks"])
        ]

    def dependents_of(self, node: str) -> list[str]:
        """Return the VMs that run on a node, use a volume that it owns, or fail back to it."""
        names = [vm["name"] for vm in self.vms if vm["node"] == node]
        for volume in self.volumes:
            if volume["owner"] == node:
                names += self.users_of(volume)
        for group in self.groups:
            if node in group["preferred_owners"] and group["settings"].get("AutoFailbackType"):
                names.append(group["name"])
        return names


def timing_of(properties: Mapping[str, int | str]) -> Timing:
    return Timing(
        delay_s=int(properties["SameSubnetDelay"]) / 1000,
        threshold=int(properties["SameSubnetThreshold"]),
    )


def changed_properties(case: Case, inventory: Inventory) -> dict[str, int | str]:
    """Return the properties to set for a run. Raises PropertyUnavailable."""
    personality = inventory.quorum["personality"]
    # Or the repeats of a fault would quarantine its node, and the balancer would move VMs.
    steady = {
        name: 0
        for name in ("QuarantineThreshold", "AutoBalancerMode")
        if not check_property(name, 0, personality)
    }
    changed = {}
    for name, value in {**steady, **case.settings.properties}.items():
        if not check_property(name, value, personality):
            changed[name] = value  # also an equal value, which replaces the hosts' own
        elif (name, value) != ("MigrationsPerNode", 1):  # which 2008 R2 does anyway
            raise PropertyUnavailable(
                f"the lab's personality {personality} has no {name}: {OWN_LAB_REMEDY}"
            )
    return changed


def choose_place(case: Case, inventory: Inventory, ends: Sequence[str] = ()) -> Place:
    """Raises Unsupported. `ends` are the source and the target in the experiment's own lab."""
    if not ends:
        _refuse_harmful_settings(case, inventory)
    source, target = ends or _choose_nodes(case, inventory)
    action = case.settings.action
    awaits_failover = action.fails_source and not case.settings.duration
    if awaits_failover or (inventory.vms and action.target):
        # While the witness changes hands, its vote is missing too, and all guests would pause.
        lost_votes = 2 if inventory.vms and inventory.witness_holder == source else 1
        if inventory.quorum["may_fail"] < lost_votes:
            raise Unsupported(
                f"the cluster would lose its quorum without {source}: add a node or a witness"
            )
    return Place(
        source=source,
        target=target,
        volumes=_choose_volumes(case, inventory),
        switch=_shared_switch(inventory, source, target) if case.serves_clients else "",
    )


def _harms(what: str, vms: Sequence[str], remedy: str) -> Unsupported:
    names = list(dict.fromkeys(vms))
    listed = ", ".join(names[:3]) + (f" and {len(names) - 3} more" if names[3:] else "")
    return Unsupported(f"{what} could move or harm {listed}: {remedy}, or {OWN_LAB_REMEDY}")


def _refuse_harmful_settings(case: Case, inventory: Inventory) -> None:
    settings = case.settings
    for name in settings.properties:
        if any(part in name for part in LASTING_PROPERTIES):
            raise Unsupported(f"the effects of {name} cannot be undone: {OWN_LAB_REMEDY}")
    if not (vms := [vm["name"] for vm in inventory.vms]):
        return
    action = settings.action
    # After a partial cut, the cluster may remove either end.
    is_partial_cut = action.fault == "isolate" and action.options
    if action.fault and (not action.is_confined or is_partial_cut or "at" in action.options):
        raise _harms(f"the fault {action}", vms, "choose a fault of the source alone, such as kill")
    lease_s = timing_of({**inventory.properties, **settings.properties}).grant_s
    if lease_s < min(SAFE_LEASE_S_MIN, timing_of(inventory.properties).grant_s):
        remedy = f"keep SameSubnetDelay times SameSubnetThreshold at {SAFE_LEASE_S_MIN:g} s or more"
        raise _harms(f"a lease of {lease_s:g} s", vms, remedy)
    for network, link in settings.networks.items():
        is_narrow = 0 < link.get("rate", 0) < SAFE_BYTES_PER_S_MIN
        if is_narrow or link.get("loss") or link.get("delay", 0) > SAFE_DELAY_S_MAX:
            remedy = "use at least 100Mbit/s, at most 50ms and no loss"
            raise _harms(f"the setting networks.{network}", vms, remedy)


def _choose_nodes(case: Case, inventory: Inventory) -> tuple[str, str]:
    settings = case.settings
    needed_bytes = settings.vms * case.memory_bytes
    roomy = [
        node["name"]
        for node in inventory.nodes
        if node["state"] == "Up" and node["memory_free_bytes"] >= needed_bytes
    ]
    dependents = {node: inventory.dependents_of(node) for node in roomy}
    busy = {inventory.witness_holder, *(volume["owner"] for volume in inventory.volumes)}
    roomy.sort(key=lambda node: (len(dependents[node]), node in busy))
    pairs = [
        (source, target)
        for source, target in itertools.permutations(roomy, 2)
        if not case.serves_clients or _shared_switch(inventory, source, target)
    ]
    if not pairs:
        switch = ", share a virtual switch" if case.serves_clients else ""
        raise Unsupported(
            f"the lab needs two nodes that are Up{switch} and have {exact_size(needed_bytes)} "
            "free: see hvlab node list, or use less memory"
        )
    source, target = pairs[0]
    action = settings.action
    hits_node = action.target or action.operation == actions.DRAIN
    if dependents[source] and (hits_node or settings.networks):
        what = f"{action.fault or action.operation} of" if hits_node else "changing the links of"
        remedy = "move all VMs and volumes off one node"
        raise _harms(f"{what} {source}", dependents[source], remedy)
    return source, target


def _shared_switch(inventory: Inventory, source: str, target: str) -> str:
    shared = (name for name, nodes in inventory.switches.items() if {source, target} <= set(nodes))
    return next(shared, "")


def _choose_volumes(case: Case, inventory: Inventory) -> tuple[str, ...]:
    settings = case.settings
    if not (needed := settings.volumes_needed):
        return ()
    usable = [
        volume
        for volume in inventory.volumes
        if volume["owner"] and not volume["maintenance"]
        if (volume["free_bytes"] or 0) >= case.volume_bytes
    ]
    if len(usable) < needed:
        raise Unsupported(
            f"the lab needs {plural(needed, 'shared volume')} with {exact_size(case.volume_bytes)} "
            "free: see hvlab csv list, or use fewer or smaller VMs and disks"
        )
    usable.sort(key=lambda volume: len(inventory.users_of(volume)))
    home = usable[0]
    if users := inventory.users_of(home):
        remedy = "add a shared volume"
        if settings.action.operation == actions.VOLUME_MOVE:
            raise _harms(f"a new owner of {home['name']}", users, remedy)
        if settings.redirected != home["redirected"]:
            raise _harms(f"changing the redirection of {home['name']}", users, remedy)
    return tuple(volume["name"] for volume in usable[:needed])
