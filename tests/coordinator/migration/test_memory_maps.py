"""Requests for the memory map of a migration."""

from dataclasses import replace

from coordinator.actions import Transact
from coordinator.migration.memory_maps import REPLY_TIMEOUT_S, ReadMemoryMap
from coordinator.migration.migrate_request import MigrateVm
from protocol.messages import MemoryMap, PageStates, Progress, SampleWrites
from protocol.messages.memory_maps import is_map_query
from protocol.names import PAGE_BYTES, AttemptId, Step, Verify
from tests.coordinator.builders import SQL, B
from tests.coordinator.driver import formed, with_vm

READ = ReadMemoryMap(AttemptId(1))
STATES = PageStates(0, False, 4, 2, bytes([0, 100]), bytes([50, 0]), 2, 1)


def copying():
    world = with_vm(formed())
    world["a"].requests_commit = False
    world.ask(MigrateVm(SQL, B, "", Verify.OFF))
    return world


def queries(world):
    sent = [action.message for action in world.sent(SampleWrites)]
    return [query for query in sent if is_map_query(query.request)]


def reply(world, states=STATES):
    query = queries(world)[-1]
    world["a"].send(MemoryMap(query.cluster, query.term, query.incarnation, query.request, states))
    world.drain()


def newest(world):
    return world.answers[max(world.answers)]


def test_the_source_is_asked_only_on_request_and_once_for_all_watchers():
    world = copying()
    world.after(2)
    assert queries(world) == []
    answered, actions = len(world.answers), len(world.actions)

    assert (world.ask(READ), world.ask(READ)) == (None, None)
    reply(world)

    assert len(world.answers) == answered + 2
    body = world.ask(READ).body
    assert (body["not_sent"], body["dirty"]) == ([0, 100], [50, 0])
    assert (body["cell_bytes"], body["dirty_bytes"]) == (2 * PAGE_BYTES, PAGE_BYTES)
    assert len(queries(world)) == 1
    assert not any(isinstance(action, Transact) for action in world.actions[actions:])


def test_an_expensive_map_is_reused_for_longer():
    world = copying()
    world.ask(READ)
    reply(world, replace(STATES, cost_s=0.05))
    world.after(2)
    assert world.ask(READ).body["age_s"] >= 1
    world.after(2)
    assert world.ask(READ) is None


def test_during_the_switchover_the_last_map_is_repeated():
    world = copying()
    world.ask(READ)
    reply(world)
    order = world["a"].sources[1]
    head = (order.cluster, order.term, order.incarnation, order.attempt)
    world["a"].send(Progress(*head, Step.STOP_DECISION, order.networks[0], 4, 4, None))
    world.after(1)

    assert world.ask(READ).body["dirty"] == [50, 0]
    assert len(queries(world)) == 1


def test_map_request_times_out_if_source_is_silent():
    world = copying()
    world.ask(READ)
    world.after(REPLY_TIMEOUT_S + 1)
    assert newest(world).code == "no-map-yet"


def test_only_a_running_attempt_has_a_map():
    world = with_vm(formed())
    assert world.ask(READ).code == "unknown-attempt"
    world.ask(MigrateVm(SQL, B, "", Verify.OFF))
    world.after(2)
    assert world.ask(READ).code == "attempt-ended"
