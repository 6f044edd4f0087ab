from typing import Any

import pytest

from cli.io.client import Client
from lab.process.clock import STEADY_OFFSET_S
from lab.verify.checker.record import Attempt, Event, Line, Networks, Owner, Status, View
from lab.verify.recording.api import ApiRecorder
from lab.verify.recording.file import ChangeFilter

VIEW = {"number": 4, "members": ["node1"], "committed": True, "votes_index": 1}
ANSWERS = {
    "/status": {
        **{"leader": "coordinator", "term": 2, "groups": [], "view": VIEW},
        **{"quorum": {"has_quorum": True}, "nodes": []},
    },
    "/migration-networks": {"effective": ["csv"]},
}
RESTART_S = 7.0


class Restarting(Client):
    """An API whose status request is answered only after a coordinator restart."""

    now_s = 100.0

    async def get(self, path: str, **query: Any) -> Any:
        self.now_s += RESTART_S if path == "/status" else 0.0
        return ANSWERS.get(path, [])


async def test_lines_are_timestamped_at_the_response_not_the_request() -> None:
    lines, api = list[Line](), Restarting("http://127.0.0.1")
    answers = ApiRecorder(api, ChangeFilter(lines.append), {}, lambda: api.now_s)

    await answers.poll()

    seen = {type(line): line.at for line in lines}
    assert seen[View] == seen[Networks] == seen[Status] == 100.0 + RESTART_S


@pytest.mark.parametrize("off", ["Offline", "Pending"])
async def test_vm_that_is_moved_while_off_gets_no_second_owner_at_its_epoch(off):
    class Moving(Client):
        group = None

        async def get(self, path, **query):
            answer = ANSWERS.get(path, [])
            return {**answer, "groups": [self.group]} if path == "/status" else answer

    lines, api = list[Line](), Moving("http://127.0.0.1")
    recorder = ApiRecorder(api, ChangeFilter(lines.append), {}, lambda: 0.0)

    for state, owner, epoch in (("Online", "a", 1), (off, "b", 1), ("Online", "b", 2)):
        api.group = {"name": "vm", "state": state, "owner": owner, "epoch": epoch}
        await recorder.poll()

    owners = [(line.node, line.epoch) for line in lines if isinstance(line, Owner)]
    assert owners == [("a", 1), ("b", 2)]


async def test_migration_that_was_queued_begins_when_it_starts():
    row = {"attempt": 1, "vm": "vm", "source": "a", "target": "b", "state": "Running"}
    row |= {"outcome": None, "decision": "open", "network": "csv", "verified": None}
    row |= {"asked_at": 10.0, "queued_s": 4.0, "ended_at": None, "steps": {}}

    class Migrating(Client):
        async def get(self, path, **query):
            return [row] if path == "/attempts" else ANSWERS.get(path, [])

    lines = list[Line]()
    api = Migrating("http://127.0.0.1")

    await ApiRecorder(api, ChangeFilter(lines.append), {}, lambda: 11.0).poll()

    assert [line.began_s for line in lines if isinstance(line, Attempt)] == [10.0]


@pytest.mark.parametrize("step_s", [3600.0, -3600.0])
async def test_event_after_a_step_of_the_wall_clock_is_recorded_in_the_recorders_time(step_s):
    event = {"index": 1, "id": 1135, "at": 1050 + step_s, "since": 1047 + step_s}

    class Stepped(Client):
        async def get(self, path, **query):
            if path == "/log" and query.get("after") == 0:
                return [{**event, "clock_step_s": step_s}]
            answer = ANSWERS.get(path, [])
            return {**answer, "steady_offset_s": 1000.0} if path == "/status" else answer

    lines = []
    recorder = ApiRecorder(Stepped("http://127.0.0.1"), ChangeFilter(lines.append), {}, lambda: 0.0)
    await recorder.begin()
    await recorder.poll()

    (recorded,) = (line for line in lines if isinstance(line, Event))
    assert recorded.at - STEADY_OFFSET_S == pytest.approx(50)
    assert recorded.since - STEADY_OFFSET_S == pytest.approx(47)
