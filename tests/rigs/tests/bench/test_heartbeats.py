from dataclasses import replace
from pathlib import Path

import pytest

from lab.common.errors import LabError
from tests.rigs.bench.cluster.heartbeats import HeartbeatStats, Load, as_table, read_gaps

BEATS = HeartbeatStats(Load(60.0, (1 << 30,)), 60.0, 9, 9 << 30, 4000, 0.25, 0.30, 0.9, (), 0)


def test_gaps_are_counted_for_each_route_and_up_to_the_end(tmp_path: Path) -> None:
    (tmp_path / "node1.log").write_text(
        "9.9 lan node2\n10.0 lan node2\n10.1 csv node2\n10.2 lan node2\n10.2 csv node3\n"
    )
    (tmp_path / "node2.log").write_text("10.5 lan node1\n11.5 lan node1\n")

    gaps = sorted(round(gap, 3) for gap in read_gaps(tmp_path, 10.0, 11.0))

    assert gaps == [0.2, 0.5, 0.8, 0.8, 0.9]


def test_reading_gaps_fails_without_heartbeats(tmp_path: Path) -> None:
    (tmp_path / "node1.log").write_text("")
    with pytest.raises(LabError, match="no heartbeat"):
        read_gaps(tmp_path, 0.0, 1.0)


def test_long_gaps_removed_nodes_and_quorum_loss_are_reported_as_problems() -> None:
    assert BEATS.problem is None
    assert "99.9 %" in str(replace(BEATS, long_s=0.375).problem)
    assert "node1" in str(replace(BEATS, downs=("Node node1 was removed.",)).problem)
    assert "quorum" in str(replace(BEATS, quorum_losses=1).problem)
    assert BEATS.as_data()["suffer"] is None


def test_heartbeats_beside_no_migration_are_not_checked() -> None:
    busy, idle = as_table("", {"busy": BEATS, "idle": replace(BEATS, migrations=0)}).rows

    assert busy[-1] == "not affected"
    assert idle[-1].startswith("not checked")


def test_route_that_is_silent_throughout_has_one_long_gap(tmp_path: Path) -> None:
    (tmp_path / "node1.log").write_text("9.9 lan node2\n10.5 lan node3\n")

    assert max(read_gaps(tmp_path, 10.0, 11.0)) == 1.0
