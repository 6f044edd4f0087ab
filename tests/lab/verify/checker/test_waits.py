"""An excuse needs a cause that still holds (L20, L21), and a test waits only for what is due."""

from dataclasses import replace

import pytest

from lab.commands.observers import safety_verdict
from lab.faults.impact import FAILS_OPERATIONS, FREEZES_GUEST, LOSES_SAN, LOSES_VM
from lab.verify.checker.invariants import is_pending
from lab.verify.checker.outside import impact_as_data
from lab.verify.checker.record import Fault, Program, Shown, Status
from tests.lab.verify.checker.clusters import MIB, UP, cluster, logged, node, properties, vm
from tests.lab.verify.checker.lines import NODES, SETTINGS, done, guest, record


def status(at, state="Offline", **nodes):
    return Status(at=at, has_quorum=True, nodes=UP | nodes, vms={"vm1": state})


def lost(*others):
    death = Program(at=50.0, name="node1", does="gone", term=1)
    failure = logged(1069, 56.0, "node1", since=50.0)
    return [*guest("node1", 1, 50), death, status(55.0, node1="Down"), failure, *others]


def crashed(*others):
    return [*guest("node1", 1, 50), status(50.5), logged(1069, 50.2, "node1"), *others]


def fills(name, priority=2000):
    changes = {"memory_bytes": 100 * MIB, "group.Priority": priority}
    return [vm(f"on-{name}", name, changes), logged(1201, 2.0, name, f"on-{name}")]


def volume(at, state):
    return Shown(at=at, kind="volume", name="V", fields={"name": "V"}, facts={"state": state})


NO_PLACE = logged(1205, 56.0)
FAILED = logged(1254, 50.2, "node1")
FULL = [*fills("node2"), *fills("node3")]
LOW = [*fills("node2"), *fills("node3", priority=1000)]
KEEPS = [done("setProperties", "", at=0.1, body={}), replace(SETTINGS, at=0.2, resiliency_s=240)]
FROZEN = Program(at=50.0, name="node1", does="frozen", term=1)
UNMONITORED = [
    *KEEPS,
    FROZEN,
    *guest("node1", 1, 50),
    status(55, node1="Down"),
    logged(1681, 55, "node1"),
]
ONLINE = guest("node1", 1, 200)[:2]


def returns(policy):
    changes = {"group.PreferredOwners": ("node1",), "group.AutoFailbackType": policy}
    failover = [
        logged(1200, 56.0, "node2"),
        logged(1201, 57.0, "node2"),
        *guest("node2", 57, 200)[:2],
    ]
    back = [Program(at=60.0, name="node1", does="runs", term=1), logged(1062, 61.0, "node1", None)]
    return lost(vm(changes=changes), logged(9030, 0.0), *failover, *back, status(62.0, "Online"))


def fault(impact, *victims, ended_s=None):
    data = impact_as_data(impact)
    return Fault(
        at=49.0, id=1, text="it", began_s=49.0, ended_s=ended_s, victims=victims, impact=data
    )


def storage(at, state="Online", reached_by=NODES, maintenance=False):
    facts = {"state": state, "reached_by": reached_by}
    return replace(volume(at, state), fields={"maintenance": maintenance}, facts=facts)


def held_for_storage(*others):
    first, last, _ = guest("node1", 1, 50, holds=("fault",))
    held = replace(last, at=199, does="stands", since_s=50)
    return [replace(SETTINGS, at=0.2, volumes=("V",)), storage(1.0), first, held, *others]


def frozen(*others, is_thawed):
    first, last, _ = guest("node1", 1, 50)
    stopped = replace(last, at=51, does="stands", since_s=50, frozen=True)
    return [first, stopped, replace(stopped, at=60, frozen=not is_thawed), *others]


SAN_WAS_DEAD = fault(LOSES_SAN, "san", ended_s=60.0)

OUTAGES = {
    "storage is gone": (held_for_storage(fault(LOSES_SAN, "san")), "expected"),
    "storage has returned": (held_for_storage(SAN_WAS_DEAD), "violations"),
    "storage has just returned": (
        held_for_storage(SAN_WAS_DEAD, storage(55, "Failed"), storage(190)),
        "expected",
    ),
    "node does not reach its volume": (
        held_for_storage(SAN_WAS_DEAD, storage(65, reached_by=("node2",))),
        "unchecked",
    ),
    "volume is full": (held_for_storage(SAN_WAS_DEAD, logged(9170, 50.5, "node1")), "unchecked"),
    "no loss of storage was seen": (held_for_storage(), "unchecked"),
    "maintenance goes on": (held_for_storage(storage(52, maintenance=True)), "unchecked"),
    "maintenance is over": (
        held_for_storage(storage(52, maintenance=True), storage(65)),
        "violations",
    ),
    "guest is frozen": (frozen(is_thawed=False), "unchecked"),
    "guest was thawed": (
        frozen(fault(FREEZES_GUEST, "vm1", ended_s=60.0), is_thawed=True),
        "violations",
    ),
    "calls fail": (crashed(fault(FAILS_OPERATIONS)), "violations"),
    "its migrations fail": (crashed(fault(FAILS_OPERATIONS, "vm1")), "violations"),
    "another guest is killed": (crashed(fault(LOSES_VM, "vm2")), "violations"),
    "its guest is killed": (crashed(fault(LOSES_VM, "vm1")), "expected"),
    "a node cannot register VMs": (crashed(fault(FAILS_OPERATIONS, "node2")), "expected"),
    "no failback": (returns(policy=1), "violations"),
    "failback is off": (returns(policy=0), None),
    "no room": (lost(*FULL, NO_PLACE), "unchecked"),
    "room on a node": (lost(*fills("node2"), NO_PLACE), "violations"),
    "node is read again": (lost(NO_PLACE, replace(node("node2"), at=200.0)), "violations"),
    "room by pre-emption": (lost(*LOW, NO_PLACE), "violations"),
    "pre-emption is off": (
        lost(*LOW, properties(MinimumNeverPreemptPriority=0), NO_PLACE),
        "unchecked",
    ),
    "no possible owner": (
        lost(vm(changes={"machine.PossibleOwners": ("node1",)}), NO_PLACE),
        "unchecked",
    ),
    "files on the lost node": (lost(vm(is_bound=True), NO_PLACE), "unchecked"),
    "no anti-affinity": (lost(logged(1639, 56.0)), "violations"),
    "no dependency": (
        lost(logged(9045, 56.0), replace(SETTINGS, at=57.0, awaits_others=True)),
        "violations",
    ),
    "may still fail over": (crashed(FAILED), "violations"),
    "may not fail over": (crashed(vm(changes={"group.FailoverThreshold": 0}), FAILED), "expected"),
    "node is isolated": (UNMONITORED, "expected"),
    "node is back": (
        [*UNMONITORED, replace(FROZEN, at=58.0, does="runs"), status(60.0)],
        "violations",
    ),
    "idle guest": ([status(50.5), logged(1069, 50.2, "node1")], "violations"),
    "node stays out": ([*ONLINE, status(50.0, "Online", node3="Down")], "violations"),
    "node was stopped": (
        [*ONLINE, done("stopNode", "node3", body={}), status(50.0, "Online", node3="Down")],
        None,
    ),
    "volume stays offline": ([*ONLINE, volume(1.0, "Online"), volume(70, "Failed")], "violations"),
    "volume was stopped": (
        [*ONLINE, volume(1.0, "Online"), done("stopResource", "d", body={}), volume(70, "Offline")],
        None,
    ),
}


@pytest.mark.parametrize(("lines", "expected"), OUTAGES.values(), ids=OUTAGES)
def test_verdict_on_an_outage(lines, expected):
    told = safety_verdict(record(*cluster(*lines)).lines)

    found = (key for key, texts in told.items() if "L20" in str(texts) or "L21" in str(texts))
    assert next(found, None) == expected


def test_outage_is_named_with_its_cause():
    told = safety_verdict(record(*cluster(*lost(*FULL, logged(1251, 56.0)))).lines)

    (outage,) = told["outages"]
    assert "node1 is down; node2 lacks 20 MiB of memory" in outage


WAITS = {
    "healthy": (guest("node1", 1, 71)[:2], False),
    "failover is due": (lost(), True),
    "restart is overdue": (crashed(), False),
    "no room": (lost(*FULL, NO_PLACE), False),
    "room on a node": (lost(NO_PLACE), True),
    "node is isolated": (UNMONITORED, False),
    "stop is on its way": ([*guest("node1", 1, 71)[:2], done("stopVm", at=69.0, body={})], True),
}


@pytest.mark.parametrize(("lines", "expected"), WAITS.values(), ids=WAITS)
def test_end_of_a_test_waits_only_for_what_is_due(lines, expected):
    assert is_pending(record(*cluster(*lines, end_s=71.0))) is expected
