"""Records of a cluster of three nodes, with readings."""

from dataclasses import replace

from lab.verify.checker.record import End, Event, Networks, Owner, Reading, Shown, Status
from tests.lab.verify.checker.lines import NODES, OBSERVED, SETTINGS

MIB = 2**20
UP = dict.fromkeys(NODES, "Up")
PROPERTIES = {
    "ClusterEnforcedAntiAffinity": 0,
    "AutoBalancerMode": 2,
    "AutoBalancerLevel": 1,
    "ClusterGroupWaitDelay": 30,
    "MinimumPreemptorPriority": 1,
    "MinimumNeverPreemptPriority": 3000,
}
VM_FIELDS = {
    "memory_bytes": 40 * MIB,
    "dynamic_memory": False,
    "clustered": True,
    "group.Priority": 2000,
    "group.PreferredOwners": (),
    "group.AntiAffinityClassNames": (),
    "group.AutoFailbackType": 0,
    "group.FailbackWindowStart": 0xFFFF_FFFF,
    "group.FailoverThreshold": 2,
    "group.FailoverPeriod": 6,
    **{f"{part}.PossibleOwners": () for part in ("machine", "configuration")},
    **{f"{part}.RestartAction": 2 for part in ("machine", "configuration")},
    **{f"{part}.RetryPeriodOnFailure": 3_600_000 for part in ("machine", "configuration")},
}
VM_FACTS = {"is_at_rest": False, "is_bound": False, "has_iso": False, "switches": ()}


def vm(name="vm1", node="node1", changes=(), at=1.0, **facts):
    fields = VM_FIELDS | {"name": name} | dict(changes)
    facts = VM_FACTS | {"node": node} | facts
    return Shown(at=at, kind="vm", name=name, fields=fields, facts=facts, owner=node)


def node(name, changes=(), memory_mib=120):
    fields = {"name": name, "memory_reserve_mb": 0, "migration_enabled": True, "site": ""}
    facts = {"memory_bytes": memory_mib * MIB, "equipment": "same"}
    return Shown(at=1.0, kind="node", name=name, fields=fields | dict(changes), facts=facts)


def properties(**changes):
    return Shown(at=1.0, kind="cluster", name="", fields=PROPERTIES | changes)


def reading(at):
    return Reading(at=at, began_s=at - 0.1, continues=at > 1.0)


def logged(number, at, node=None, vm="vm1", **more):
    return Event(at=at, id=number, vm=vm, node=node, **more)


def cluster(*lines, end_s=200.0):
    """Those of `lines` that are shown at 1.0 s replace the defaults, in which vm1 runs on node1."""
    first = [line for line in lines if isinstance(line, Shown) and line.at == 1.0]
    defaults = [properties(), *map(node, NODES), vm()]
    objects = {(line.kind, line.name): line for line in (*defaults, *first)}.values()
    vms = [line for line in objects if line.kind == "vm"]
    running = [line for line in vms if not line.facts["is_at_rest"]]
    return [
        *OBSERVED,
        *(replace(SETTINGS, vm=line.name) for line in vms),
        *(Owner(at=0.5, kind="vm", name=each.name, node=each.owner, epoch=1) for each in running),
        Status(at=0.5, has_quorum=True, nodes=UP, vms={each.name: "Online" for each in running}),
        Networks(at=0.5, names=("lan",)),
        *objects,
        reading(1.0),
        *(line for line in lines if line not in first),
        *map(reading, (40.0, 70.0, end_s)),
        End(at=end_s),
    ]
