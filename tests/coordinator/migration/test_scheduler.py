"""Queued migrations start automatically when a slot is free, even after a leader change."""

from dataclasses import replace
from typing import Any

import pytest

from coordinator.actions import PublishProgress
from coordinator.membership.pauses import PauseNode
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.migration.scheduler import StartQueued
from coordinator.properties import SetProperty
from coordinator.requests import Accepted, Declined
from coordinator.store.rows import AttemptRow
from coordinator.vms.lifecycle import StopVm
from protocol.messages import Migrate, Reserve
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import AttemptId, Decision, NodeName, Outcome, Priority, Verify
from protocol.names import VmName as Vm
from tests.coordinator.builders import MOVE
from tests.coordinator.driver import World, another, formed, with_vm
from tests.coordinator.plan_harness import SQL, WEB, B, C, D
from tests.support.coordinator.migration_scheduler import at_once

HIGH, MEDIUM, LOW = Priority


def busy(names: str = "abc") -> World:
    """Return a world in which the migration of sql01 from a to b is stalled."""
    world = with_vm(with_vm(formed(names, a={"copies": False})), "web01", "c")
    assert world.ask(MOVE) == Accepted({"attempt": 1})
    return world


def ask(
    world: World, vm: Vm = WEB, to: NodeName | None = B, priority: Priority | None = MEDIUM
) -> Any:
    return world.ask(MigrateVm(vm, to, "2008r2", Verify.OFF, (("streams", 2),), priority))


def shown(world: World, number: int) -> dict[str, Any]:
    return next(row for row in world.core.snapshot().attempts if row["attempt"] == number)


def attempts_of(world: World, node: str) -> list[tuple[type, int]]:
    kinds = (Reserve, Migrate)
    received = world[node].received
    return [(type(order), order.attempt) for order in received if isinstance(order, kinds)]


def test_migration_without_priority_is_refused_if_node_is_busy() -> None:
    world = busy()

    refused = ask(world, priority=None)

    assert isinstance(refused, Declined)
    assert refused.code == "node-busy"
    assert world.core.snapshot().attempts[-1]["outcome"] == "refused"


def test_migration_with_priority_is_queued_and_starts_when_node_is_free() -> None:
    world = busy()
    assert ask(world) == Accepted({"attempt": 2})

    waits = shown(world, 2)
    assert (waits["state"], waits["outcome"], waits["priority"]) == ("Queued", None, "medium")
    assert "attempt 1 of VM sql01" in waits["reason"]
    assert (waits["source"], waits["target"], waits["transfer_options"]["streams"]) == ("c", "b", 2)
    assert 9041 in world.events()
    assert PublishProgress(AttemptId(2)) in world.actions
    world.after(5.0)
    assert shown(world, 2)["queued_s"] == pytest.approx(5.0, abs=1.1)

    world.ask(CancelAttempt(AttemptId(1)))
    world.after(5.0)
    record = shown(world, 2)
    assert record["outcome"] == "completed"
    assert record["queued_s"] > 4.0
    assert record["total_s"] < record["queued_s"]
    assert world.store.range("queued/") == ()


def test_cancelling_queued_migration_sends_no_orders() -> None:
    world = busy()
    ask(world)
    before = attempts_of(world, "b")

    assert world.ask(CancelAttempt(AttemptId(2))) == Accepted({"attempt": 2})

    record = shown(world, 2)
    assert (record["outcome"], record["state"]) == ("cancelled", "Closed")
    assert attempts_of(world, "b") == before
    assert 9040 in world.events()
    again = world.ask(CancelAttempt(AttemptId(2)))
    assert isinstance(again, Declined)
    assert again.code == "attempt-decided"


def test_queued_migration_survives_leader_change() -> None:
    world = busy()
    ask(world)

    world.disconnect(*"abc")
    heir = another(world)
    heir.begin()
    heir.connect()
    heir.after(3.0)
    assert shown(heir, 2)["state"] == "Queued"
    heir.ask(CancelAttempt(AttemptId(1)))
    heir.after(5.0)
    assert shown(heir, 2)["outcome"] == "completed"


def test_duplicate_or_invalid_request_is_refused_instead_of_queued() -> None:
    world = busy()
    ask(world)

    twice = ask(world, priority=HIGH)
    assert isinstance(twice, Declined)
    assert twice.code == "vm-queued"
    assert "attempt 2" in twice.message
    unknown = ask(world, Vm("none"))
    assert isinstance(unknown, Declined)
    assert unknown.code == "unknown-vm"
    assert len(world.store.range("queued/")) == 1


def test_higher_priority_migration_starts_first() -> None:
    world = with_vm(busy("abcd"), "mail01", "d")
    ask(world, WEB, priority=LOW)
    ask(world, Vm("mail01"), priority=HIGH)

    world.ask(CancelAttempt(AttemptId(1)))
    world.after(5.0)

    begun = [attempt for kind, attempt in attempts_of(world, "b") if kind is Reserve]
    assert begun == [1, 3, 2]


def test_lower_priority_migration_cannot_take_slot_reserved_by_higher() -> None:
    world = with_vm(busy("abcd"), "mail01", "d")
    ask(world, WEB, B, HIGH)

    assert ask(world, Vm("mail01"), C, LOW) == Accepted({"attempt": 3})

    assert shown(world, 3)["state"] == "Queued"
    world.ask(CancelAttempt(AttemptId(1)))
    world.after(8.0)
    assert [shown(world, n)["outcome"] for n in (2, 3)] == ["completed", "completed"]


@pytest.mark.parametrize(
    ("spoil", "fragment"),
    [
        (StopVm(WEB), "is off"),
        (PauseNode(B, False), "Paused"),
    ],
)
def test_queued_migration_that_became_invalid_is_refused_on_dequeue(
    spoil: Any, fragment: str
) -> None:
    world = busy()
    ask(world)
    world.ask(spoil)
    world.ask(CancelAttempt(AttemptId(1)))
    world.after(5.0)

    record = shown(world, 2)
    assert record["outcome"] == "refused"
    assert fragment in record["reason"]
    assert record["ended_at"] is not None


def test_start_queued_ignores_missing_or_blocked_entry() -> None:
    world = busy()
    assert StartQueued(AttemptId(9)).prepare(world.core._context.state) is None
    ask(world)
    assert StartQueued(AttemptId(2)).prepare(world.core._context.state) is None, "its node is busy"


# ---- several at once


def test_node_with_two_slots_runs_two_migrations_and_queues_third() -> None:
    world = at_once(2)
    asked = [
        world.ask(MigrateVm(Vm(f"vm{n}"), to, "2008r2", Verify.OFF))
        for n, to in enumerate((B, C, D), start=1)
    ]

    assert asked[:2] == [Accepted({"attempt": 1}), Accepted({"attempt": 2})]
    assert asked[2] == Accepted({"attempt": 3})
    third = world.attempt(3)
    assert third["state"] == "Queued"
    assert "limit is 2 at a time" in third["reason"]
    orders = [order for order in world["a"].received if isinstance(order, Migrate)]
    assert [order.max_concurrent for order in orders] == [2, 2]
    open_rows = [AttemptRow.read(row.value or {}) for row in world.store.range("attempt/")[:2]]
    assert all(row.decision is Decision.OPEN for row in open_rows)


def test_drain_fills_all_migration_slots() -> None:
    world = at_once(2)
    world.ask(SetProperty("MigrationStreams", 3))

    world.ask(PauseNode(NodeName("a"), True))
    world.after(0.5)

    under_way = world.core._context.state.cache.unclosed.values()
    assert [row.vm for row in under_way] == ["vm1", "vm2"]
    assert {row.transfer_options for row in under_way} == {MigrationOptions(3, Compress.AUTO)}


def test_dequeued_attempt_keeps_requested_options() -> None:
    world = busy()
    ask(world, priority=HIGH)
    queued = world.core._context.state.cache.queued[AttemptId(2)]
    world.ask(CancelAttempt(AttemptId(1)))
    world.after(5.0)

    row = world.core._context.state.cache.attempts[AttemptId(2)]
    assert (row.transfer_options, row.priority, row.verify) == (
        queued.transfer_options,
        HIGH,
        queued.verify,
    )
    assert (row.outcome, replace(row, vm=SQL).vm) == (Outcome.COMPLETED, SQL)
