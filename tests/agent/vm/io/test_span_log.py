import contextlib

import pytest

from agent.vm.io.control_block import ControlBlock, RunSpan, WorkerState
from protocol.names import Hold

SECOND = 10**9


@pytest.fixture
def control():
    with contextlib.closing(ControlBlock.create("vm")) as block:
        block.write_reply(0, WorkerState.RUNNING, 1, 10)
        block.write_progress(1, 0, 20)
        yield block


@pytest.mark.parametrize(("ordered", "logged"), [(Hold.FAULT, Hold.FAULT), (Hold.NONE, Hold.LEASE)])
def test_pause_ends_a_span(control, ordered, logged):
    control.write_reply(control.write_command(ordered, 1), WorkerState.PAUSED, 1, 20)
    control.write_progress(1, 0, 30)
    assert control.read_spans(0) == [RunSpan(0, 10, 20, logged)]


def test_command_that_does_not_pause_continues_the_span(control):
    control.write_reply(1, WorkerState.RUNNING, 2, 30)
    assert control.span_count == 1


def test_each_silence_begins_a_span_and_the_newest_are_kept(control):
    for second in range(1, 100):
        control.write_progress(1, 0, second * SECOND)
    assert [span.began_ns // SECOND for span in control.read_spans(0)] == list(range(69, 100))
    assert control.reason == ""


def test_slow_stop_keeps_the_hold_that_began_it(control):
    control.begin_pause(Hold.ATTEMPT)
    control.write_progress(1, 0, SECOND)
    control.write_reply(control.write_command(Hold.NONE, 1), WorkerState.PAUSED, 1, SECOND)
    assert control.read_spans(0) == [RunSpan(0, 10, 20, Hold.ATTEMPT)]
