"""Events have the ids that Windows uses, also those that earlier versions stored."""

from dataclasses import replace

import pytest

from coordinator.eventlog import entries
from coordinator.eventlog.io.log_query import LogFilter, read_after
from coordinator.membership.forming import JoinNode
from coordinator.membership.pauses import FailbackMode, PauseNode, ResumeNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import SetResource
from coordinator.store.interface import Put, Txn
from coordinator.store.rows import event_key
from coordinator.store.upgrade import CORRECTED_IDS, upgrade_row
from coordinator.vms.lifecycle import DeleteVm
from lab.verify.simulation.store import MemoryStore
from protocol.names import Verify
from protocol.windows.personalities import Personality
from tests.coordinator.operating import accepted, add_vm, formed_as
from tests.coordinator.store.instant_store import InstantStore
from tests.support.coordinator.eventlog_entries import raised


def logged_by(world, request, then_s=10):
    before = len(world.events())
    world.ask(request)
    world.after(then_s)
    return world.events()[before:]


def written(entry, personality):
    return [written_entry.id for written_entry in entries.to_write([entry], personality.supports)]


def migrate(target):
    return MigrateVm("sql01", target, "2008r2", Verify.OFF)


@pytest.fixture
def world():
    world = formed_as(Personality.V2012)
    add_vm(world, "sql01")
    return world


def test_migration_logs_its_start_commit_and_blackout(world):
    assert logged_by(world, migrate("b")) == [1641, 20413, 20418, 20415]


@pytest.mark.parametrize(
    ("blackout_s", "expected"), [(5.0, (20415, "info")), (5.1, (20417, "warning"))]
)
def test_only_a_long_blackout_logs_20417(blackout_s, expected):
    entry = entries.migration_completed("sql01", 1, "a", blackout_s)

    assert (entry.id, entry.level) == expected


@pytest.mark.parametrize(
    ("personality", "expected"), [(Personality.R2008, [21502]), (Personality.V2012, [21111, 21502])]
)
def test_refused_migration_logs_21502_and_from_2012_also_21111(personality, expected):
    world = formed_as(personality)
    add_vm(world, "sql01")

    assert logged_by(world, migrate("a")) == expected


@pytest.mark.parametrize(
    ("code", "in_2008r2", "in_2012"),
    [
        ("no-switch", [21125], [21125, 21159, 21111]),
        ("node-busy", [21501], [21501, 21111]),
        ("no-memory", [], [21111]),
    ],
)
def test_refusal_logs_its_cause(code, in_2008r2, in_2012):
    entry = entries.migration_refused("sql01", 1, "Because.", code)

    assert written(entry, Personality.R2008) == [*in_2008r2, 21502]
    assert written(entry, Personality.V2012) == [*in_2012, 21502]
    assert {(related.vm, related.attempt) for related in entry.related} == {("sql01", 1)}


def test_migration_without_a_network_logs_21126():
    entry = entries.migration_failed("sql01", 1, "a", 2, "no route.", "no-migration-network")

    assert written(entry, Personality.V2012) == [21126, 21111, 21502]


def test_adding_and_removing_a_group_logs_both_ids(world):
    add_vm(world, "web01", start=False)

    assert world.events()[-2:] == [1158, 9030]
    assert logged_by(world, DeleteVm("web01")) == [1159, 9031]


def test_added_node_logs_both_ids(world):
    world.add("d")
    world.make_all_reachable()
    world.connect("d")

    assert logged_by(world, JoinNode("d"))[:2] == [1007, 9002]


def test_failed_drain_logs_each_group_and_then_1677(world):
    for name in ("one", "two"):
        add_vm(world, name)
        accepted(world, SetResource(f"Virtual Machine {name}", (("PossibleOwners", ["a"]),)), 0)

    assert logged_by(world, PauseNode("a", drain=True), 60)[-3:] == [1137, 1137, 1677]


def test_failback_logs_1154_for_running_and_stopped_groups(world):
    add_vm(world, "web01", start=False)
    accepted(world, PauseNode("a", drain=True), 10)

    assert logged_by(world, ResumeNode("a", FailbackMode.IMMEDIATE)).count(1154) == 2


def test_no_new_event_can_be_taken_for_an_old_one():
    pairs = {(number, level) for number, levels in raised().items() for level in levels}

    assert not pairs & CORRECTED_IDS.keys()
    assert {(new, level) for (_, level), new in CORRECTED_IDS.items()} <= pairs


async def test_stored_events_are_read_and_filtered_under_todays_ids():
    stored = [(1125, "warning"), (1126, "info"), (1131, "info"), (20417, "info")]
    stored += [(1125, "info"), (20417, "warning")]
    sample = entries.network_up("csv")
    rows = [replace(sample, id=id, level=level).data(0.0, 1) for id, level in stored]
    keyed = {event_key(index): row for index, row in enumerate(rows, start=1)}
    puts = tuple(Put(key, upgrade_row(key, row)) for key, row in keyed.items())
    store = MemoryStore()
    store.apply(Txn(store.take_term(1, "earlier"), puts=puts))

    events = await read_after(InstantStore(store), 0, 10)
    alarms = await read_after(InstantStore(store), 0, 10, LogFilter(ids=(20417,)))

    assert [event["id"] for event in events] == [1126, 1125, 1128, 20413, 1125, 20417]
    assert [event.get("stored_id") for event in events] == [1125, 1126, 1131, 20417, None, None]
    assert [event["index"] for event in alarms] == [6]
