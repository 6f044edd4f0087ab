"""Requests to record a guest's writes, through the core."""

from coordinator.migration.recordings import REPLY_TIMEOUT_S, FetchRecording, StartRecording
from coordinator.requests import Unknown
from coordinator.vms.lifecycle import StopVm
from protocol.messages import ReadRecording, RecordWrites, WritesRecorded
from tests.coordinator.builders import SQL, A
from tests.coordinator.driver import formed, with_vm
from tests.support.coordinator.migration_estimates import last

START, FETCH = StartRecording(SQL, 0.05, 10.0), FetchRecording(A, "ab", 0, False)


def test_only_the_owner_answers_a_start():
    world = with_vm(formed())
    assert world.ask(START) is None
    (order,) = (action.message for action in world.sent(RecordWrites))

    for node in ("b", "a"):
        head = order.cluster, order.term, world[node].incarnation, order.request
        world[node].send(WritesRecorded(*head, node))
        world.drain()

    assert (last(world).body["node"], last(world).body["recording"]) == ("a", "a")


def test_one_read_is_pending_at_a_time_until_it_times_out():
    world = with_vm(formed())
    assert world.ask(FETCH) is None
    assert world.ask(FETCH).code == "not-recorded"
    assert len(world.sent(ReadRecording)) == 1

    world.after(REPLY_TIMEOUT_S + 1)

    assert any(isinstance(answer, Unknown) for answer in world.answers.values())
    assert world.ask(FETCH) is None


def test_stopped_vm_is_refused():
    world = with_vm(formed())

    world.ask(StopVm(SQL))

    assert world.ask(START).code == "vm-off"
    assert not world.sent(RecordWrites)
