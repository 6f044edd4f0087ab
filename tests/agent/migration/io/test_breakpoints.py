"""The steps at which an armed fault can hold a migration."""

from agent.migration.attempts import SourceSide
from agent.migration.io import breakpoints
from agent.migration.source_states import AwaitingDecision, PrecopyProgress, Switchover
from protocol.io.breakpoints import FOLDER
from protocol.names import NodeName
from tests.agent.builders import CSV
from tests.support.agent.migration_source import ORDER, A


def test_post_copy_reports_the_steps_that_it_does_not_wait_in(tmp_path, monkeypatch):
    points = []

    def report_hit(_folder, hit, _timeout_s):
        points.append(hit["point"])
        return {}

    monkeypatch.setattr(breakpoints, "report_hit", report_hit)
    (tmp_path / FOLDER).mkdir()
    switchover = Switchover(PrecopyProgress(CSV, post_copy=True), 1.0, 1.0)
    sides = {A: SourceSide(ORDER, AwaitingDecision(switchover))}

    breakpoints.StepBreakpoints(tmp_path, lambda _: None).check(NodeName("a"), sides, [])

    assert points == ["S9", "S10", "S11"]
