"""Constraints hold where the cluster has chosen (I45), and each move has a cause (I46)."""

import sys
from dataclasses import replace

import pytest

from lab.verify.checker.destinations import check_whereabouts
from lab.verify.checker.down import overdue_move
from lab.verify.checker.invariants import check_record
from lab.verify.checker.placement import check_constraints, check_paused_nodes
from lab.verify.checker.record import Event, Load, Owner, Program, Shown, Status
from tests.lab.verify.checker.clusters import (
    MIB,
    UP,
    cluster,
    logged,
    node,
    properties,
    reading,
    vm,
)
from tests.lab.verify.checker.lines import asked, done, moved, record


def migrates(target="node2", at=50.0, number=1, source="node1"):
    attempt = moved(at, at + 2, number=number, source=source, target=target)
    return [*attempt, logged(20418, at + 1, target, attempt=number)]


def fails_over(target="node2"):
    death = Program(at=45.0, name="node1", does="gone", term=1)
    return [death, logged(1069, 50.0, "node1", since=45.0), logged(1200, 50.0, target)]


def crashes(at, source, target):
    return [logged(1069, at, source), logged(1153, at, source), logged(1200, at + 0.1, target)]


def rule(kind, **changes):
    fields = {"type": kind, "enabled": True, "soft": False, "groups": ("vm1", "peer")}
    return Shown(at=1.0, kind="affinity rule", name="r", fields=fields | changes)


def group_set(name, groups, providers=(), is_global=False):
    fields = {"startup_count": 9, "startup_delay": 20, "is_global": is_global}
    fields |= {"groups": groups, "providers": providers}
    return Shown(at=1.0, kind="group set", name=name, fields=fields)


def drain(*options, **body):
    return done("pauseNode", "node1", "drain", *options, body=body)


def limit(at, is_done=True):
    body = {"PossibleOwners": ("node1",)}
    request = asked("setResource", "Virtual Machine vm1", at=at, body=body, is_done=is_done)
    return [request, vm(changes=NAMED.fields | {"machine.PossibleOwners": ("node1",)}, at=70.0)]


def move(**body):
    return done("moveGroup", body=body)


NAMED = vm(changes={"machine.name": "Virtual Machine vm1"})
LIMITED = {"machine.PossibleOwners": ("node1", "node3")}
PREFERS = {"group.PreferredOwners": ("node1", "node3", "node2")}
FAILS_BACK = {"group.PreferredOwners": ("node2",), "group.AutoFailbackType": 1}
CLASS = {"group.AntiAffinityClassNames": ("dc",)}
PEER = vm("peer", "node2")
CLASSMATES = [vm(changes=CLASS), vm("peer", "node2", CLASS)]
LARGE = {"memory_bytes": 90 * MIB}
ORDER = [PEER, group_set("db", ("peer",)), group_set("web", ("vm1",), ("db",))]
GLOBAL_SET_IS_LATE = [
    PEER,
    group_set("infrastructure", ("peer",), is_global=True),
    logged(1200, 45.0, "node2", "peer"),
]
OFF = vm(is_at_rest=True)
MOVES_COLD = [logged(1641, 50.0, "node1"), logged(1204, 51.0, "node1"), logged(1200, 51.0, "node2")]
NODE3_DOWN = Status(at=30.0, has_quorum=True, nodes=UP | {"node3": "Down"})


def read_on(owner, at, **more):
    return [replace(vm(node=owner, changes=LIMITED, at=at), **more), reading(at)]


def volume_on(owner, at):
    return Owner(at=at, kind="volume", name="V", node=owner, epoch=int(at))


MOVES_VOLUME = [volume_on("node1", 1), done("moveVolume", "V", at=10, body={"to": "node2"})]

CREATED = [logged(9030, -1.0, "node1"), logged(1200, -1.0, "node1")]
ONE_FAILOVER = vm(changes={"group.FailoverThreshold": 1})
CRASHES_TWICE = [*crashes(20.0, "node1", "node2"), *crashes(30.0, "node2", "node3")]
STAYS = {"machine.RestartAction": 1, "configuration.RestartAction": 1}

CASES = {
    "failovers within the threshold": ([*CREATED, *CRASHES_TWICE], None),
    "one failover too many": ([*CREATED, ONE_FAILOVER, *CRASHES_TWICE], "I45"),
    "failures were reset": (
        [*CREATED, ONE_FAILOVER, *CRASHES_TWICE, done("resetGroupFailures", at=25.0, body={})],
        None,
    ),
    "the period of an older VM may have ended": ([ONE_FAILOVER, *CRASHES_TWICE], None),
    "failover that is turned off": ([vm(changes=STAYS), *crashes(20.0, "node1", "node2")], "I45"),
    "failover": (fails_over(), None),
    "no possible owner": ([vm(changes=LIMITED), *fails_over()], "I45"),
    "limit set just before": ([NAMED, *limit(at=49.0), *fails_over()], "I45"),
    "limit set later": ([NAMED, *limit(at=51.0), *fails_over()], None),
    "limit set before the commit": ([NAMED, drain(), *limit(at=50.5), *migrates()], "I45"),
    "limit with an unknown outcome": (
        [NAMED, *limit(30.0, is_done=False), *fails_over()],
        None,
    ),
    "read on an excluded node": (
        [vm(changes=LIMITED), *read_on("node2", 9.0, is_online=True)],
        "I45",
    ),
    "read on its way to an excluded node": (
        [
            vm(changes=LIMITED),
            *read_on("node1", 7.0, is_busy=True),
            *read_on("node2", 9.0, is_online=True),
        ],
        "I45",
    ),
    "move under way before the limit": (
        [
            NAMED,
            limit(at=2.0)[0],
            *read_on("node1", 5.0, is_busy=True),
            *read_on("node2", 9.0, is_online=True),
        ],
        None,
    ),
    "second preferred owner": ([vm(changes=PREFERS), *fails_over()], "I45"),
    "first preferred owner": ([vm(changes=PREFERS), *fails_over("node3")], None),
    "preferred owner is down": ([vm(changes=PREFERS), NODE3_DOWN, *fails_over()], None),
    "preferred owner is full": (
        [vm(changes=PREFERS), vm("peer", "node3", LARGE), *fails_over()],
        None,
    ),
    "preferred owner under overload": (
        [vm(changes=PREFERS), Load(at=51.0, since_s=49.0, overload=Load.STALLED), *fails_over()],
        None,
    ),
    "drain ignores a preference": ([vm(changes=PREFERS), drain(), *migrates()], "I45"),
    "a user ignores a preference": ([vm(changes=PREFERS), drain(to="node2"), *migrates()], None),
    "class shares a node": ([*CLASSMATES, *fails_over()], "I45"),
    "class has no other node": ([*CLASSMATES, NODE3_DOWN, *fails_over()], None),
    "enforced class": (
        [*CLASSMATES, properties(ClusterEnforcedAntiAffinity=1), NODE3_DOWN, *fails_over()],
        "I45",
    ),
    "hard rule": ([PEER, rule("DifferentNode"), drain(to="node2"), *migrates()], "I45"),
    "disabled rule": ([PEER, rule("DifferentNode", enabled=False), *fails_over()], None),
    "peer has stopped": (
        [PEER, rule("DifferentNode"), logged(1203, 45.0, vm="peer"), *fails_over()],
        None,
    ),
    "same site": ([PEER, rule("DifferentFaultDomain"), *fails_over("node3")], "I45"),
    "other site": (
        [PEER, rule("DifferentFaultDomain"), node("node3", {"site": "b"}), *fails_over("node3")],
        None,
    ),
    "apart from its companion": ([PEER, rule("SameNode"), *fails_over("node3")], "I45"),
    "too little memory": ([vm("peer", "node2", LARGE), *fails_over()], "I45"),
    "memory is reserved": ([node("node2", {"memory_reserve_mb": 90}), *fails_over()], "I45"),
    "before its provider": ([*ORDER, logged(1200, 45.0, "node2", "peer"), *fails_over()], "I45"),
    "before a global set": ([*GLOBAL_SET_IS_LATE, *fails_over()], "I45"),
    "before a global set, without a role": (
        [vm(changes={"clustered": False}), *GLOBAL_SET_IS_LATE, *fails_over()],
        None,
    ),
    "after its provider": ([*ORDER, logged(1200, 25.0, "node2", "peer"), *fails_over()], None),
    "pre-empted by an equal": (
        [vm("peer", is_at_rest=True), logged(1251, 50.0, "node1")],
        "I45",
    ),
    "pre-empted by a higher priority": (
        [vm("peer", changes={"group.Priority": 3000}, is_at_rest=True), logged(1251, 50, "node1")],
        None,
    ),
    "migration without a cause": (migrates(), "I46"),
    "requested migration": ([done("migrateVm", body={}), *migrates()], None),
    "refused migration": ([asked("migrateVm", body={}, is_refused=True), *migrates()], "I46"),
    "two migrations for one request": (
        [done("migrateVm", body={}), *migrates(), *migrates("node1", 55.0, 2, "node2")],
        "I46",
    ),
    "migration to another node": ([done("migrateVm", body={"to": "node3"}), *migrates()], "I46"),
    "drain to another node": ([drain(to="node3"), *migrates()], "I46"),
    "pause without a drain": ([done("pauseNode", "node1", body={}), *migrates()], "I46"),
    "move": ([move(to="NODE2"), *MOVES_COLD], None),
    "move to another node": ([move(to="node3"), *MOVES_COLD], "I46"),
    "move whose target is lost": ([move(to="node3"), NODE3_DOWN, *MOVES_COLD], None),
    "move that is ignored": ([move(to="node3")], "I46"),
    "off VM changes its owner": ([OFF, vm(node="node2", at=70.0, is_at_rest=True)], "I46"),
    "off VM is drained": ([OFF, drain(), vm(node="node2", at=70.0, is_at_rest=True)], None),
    "failback": ([vm(changes=FAILS_BACK), *migrates()], None),
    "failback to another node": ([vm(changes=FAILS_BACK), *migrates("node3")], "I46"),
    "resume with failback": (
        [done("resumeNode", "node2", body={"failback": "Immediate"}), *migrates()],
        None,
    ),
    "resume without failback": ([done("resumeNode", "node2", body={}), *migrates()], "I46"),
    "overloaded node": ([vm("peer", changes={"memory_bytes": 70 * MIB}), *migrates()], None),
    "completed drain leaves a VM": ([drain(), Event(at=55.0, id=9025, node="node1")], "I46"),
    "drain gives up": ([drain(), logged(1137, 55.0, "node1")], "I46"),
    "drain has no target": ([drain(to="node3"), NODE3_DOWN, logged(1137, 55.0, "node1")], None),
    "volume stays": ([*MOVES_VOLUME, volume_on("node2", 11)], None),
    "volume never moves": (MOVES_VOLUME, "I46"),
    "volume moves on": ([*MOVES_VOLUME, volume_on("node2", 11), volume_on("node3", 12)], "I46"),
    "stopped node takes a VM": ([done("stopNode", "node2", at=30, body={}), *fails_over()], "I43"),
    "stopped node joins": (
        [
            done("stopNode", "node3", at=20.0, body={}),
            NODE3_DOWN,
            Status(at=60.0, has_quorum=True, nodes=UP),
        ],
        "I46",
    ),
}


def violations(lines):
    findings = check_record(record(*cluster(*lines))).findings
    return {
        each.invariant.id: each.counterexamples
        for each in findings
        if each.counterexamples and each.invariant.id in ("I43", "I45", "I46")
    }


@pytest.mark.parametrize(("lines", "expected"), CASES.values(), ids=CASES)
def test_verdict_on_a_placement(lines, expected):
    assert list(violations(lines)) == ([expected] if expected else [])


def test_violation_names_the_request_both_nodes_and_the_time():
    (example,) = violations(CASES["drain to another node"][0])["I46"]

    assert example.text.startswith(
        "vm1 has migrated from node1 to node2, but should be on node3: "
        "pauseNode node1 asked for that at 49.9 s (at 51.0 s"
    )


def calls_to_check(rounds):
    lines = []
    for number in range(rounds):
        at = 300.0 + 10 * number
        source, target = ("node1", "node2") if number % 2 == 0 else ("node2", "node1")
        lines += [
            done("pauseNode", source, "drain", at=at, body={}),
            *migrates(target, at + 1, number + 1, source),
            done("resumeNode", source, at=at + 4, body={}),
            done("setGroup", at=at + 5, body={"Priority": 2000}),
            reading(at + 6),
        ]
    whole = record(*cluster(vm(changes=PREFERS), *lines))
    events = []
    sys.setprofile(lambda _frame, event, _argument: events.append(event))
    try:
        for check in (check_paused_nodes, check_constraints, check_whereabouts):
            list(check(whole))
    finally:
        sys.setprofile(None)
    return len(events)


def test_work_is_linear_in_the_number_of_requests():
    assert calls_to_check(300) < 12 * calls_to_check(30)


def test_vm_that_awaits_a_move_is_not_reported_as_down():
    lines = record(*cluster(end_s=80.0))

    evidence = overdue_move(lines, "vm1", "vm1 should fail back", lines.lines[0], since_s=79.0)

    assert evidence.is_pending
    assert evidence.subject == "the move of vm1"
