"""What a simulated cluster logs for planned moves and for faults, compared with Windows."""

import pytest

from lab.verify.scenarios.execution import run_simulated


@pytest.fixture
def play(tmp_path):
    """Run a script whose lines are separated by semicolons, and return its history."""

    def play(settings, lines):
        (tmp_path / "script").write_text(f"with {settings}\n" + lines.replace("; ", "\n"))
        played = run_simulated(tmp_path)
        assert [
            expectation for expectation in played.result.expectations if expectation.is_unmet
        ] == []
        return played.result.history

    return play


def alarms(history):
    return [event["id"] for event in history.events if event["level"] != "info"]


@pytest.mark.parametrize("personality", ["2008r2", "2012r2", "2025"])
@pytest.mark.parametrize(
    "operation",
    [
        "5 migrate sql01 to node2; expect sql01 on node2",
        "5 move Volume1 to node3; 9 move Volume1 to node2; expect event 9064",
        "4 move Volume1 to node3; 5 drain node3; 9 sync; expect event 9025",
        "5 drain node1; 20 failback node1; 40 sync; expect event 1154; expect sql01 on node1",
        "5 offline Volume1; 25 online Volume1; 30 start sql01",
    ],
    ids=["migration", "volume-move", "drain-of-volume-owner", "drain-and-failback", "offline"],
)
def test_planned_operation_logs_no_warning_or_error(play, personality, operation):
    history = play(f"volumes 1 personality {personality}", f"0 vm sql01 on node1; {operation}")

    assert alarms(history) == []


def test_quick_migration_of_a_drain_logs_no_warning_or_error(play):
    lines = (
        "0 vm sql01 on node1; 2 set sql01 DefaultMoveType=1; 5 drain node1; 30 sync; "
        "expect event 9036; expect event 9025"
    )

    assert alarms(play("volumes 1 personality 2012r2", lines)) == []


def test_lost_path_is_logged_although_the_volume_has_just_been_moved(play):
    lines = "0 vm sql01 on node1; 5 move Volume1 to node3; 6 cut node1 san; 14 heal node1 san"

    assert alarms(play("volumes 1", lines)) == [5121]


def test_guests_are_turned_off_as_soon_as_quorum_is_lost(play):
    lines = "0 vm sql01 on node1; 5 kill node2; 5 kill node3; 12 restart node2; 12 restart node3"

    play("nodes 3", f"{lines}; expect restarts = 1")
    play("grace 30", f"{lines}; expect restarts = 0")


@pytest.mark.parametrize(
    ("settings", "lines"),
    [
        ("nodes 2 mode NodeAndFileShareMajority", "5 kill node1; 60 restart node1"),
        ("nodes 2 mode NodeAndDiskMajority", "5 stop-node node1; 60 start-node node1"),
        (
            "personality 2012r2",
            "5 kill node1; 40 kill node3; 90 restart node1; 90 restart node3; 120 sync",
        ),
    ],
    ids=["witness-holder-dies", "witness-holder-stops", "votes-change"],
)
def test_grace_time_0_keeps_guests_whose_lease_lapses_while_quorum_holds(play, settings, lines):
    play(f"{settings} grace 0", f"0 vm sql01 on node2; {lines}; expect restarts = 0")


def logged(history, *ids):
    return [(event["id"], event["node"]) for event in history.events if event["id"] in ids]


def test_failover_logs_its_wait_for_the_volume_but_no_1205(play):
    history = play("volumes 1", "0 vm sql01 on node1; 5 kill node1; 40 restart node1")

    assert logged(history, 1205, 9045) == [(9045, None)]


def test_volume_that_does_not_come_back_logs_1205_once(play):
    lines = "0 vm sql01 on node1; 5 kill san; 5 kill node1; 90 restart san; 90 restart node1"

    history = play("volumes 1", lines)

    (error,) = (event for event in history.events if event["id"] == 1205 and event["at"] < 90)
    assert error["at"] > 40
    assert "fencing has not completed" in error["text"]


def test_restart_of_all_nodes_logs_no_1205(play):
    lines = "0 vm sql01 on node1; 5 kill node2; 5 kill node3; 30 restart node2; 30 restart node3"

    assert logged(play("grace 5", lines), 1205) == []


@pytest.mark.parametrize(
    ("personality", "expected"),
    [("2012", [(1177, None), (7024, "node1")]), ("2016", [(1177, None)])],
)
def test_loss_of_quorum_stops_the_cluster_service_before_2016(play, personality, expected):
    lines = "5 kill node2; 5 kill node3; 60 restart node2; 60 restart node3"

    assert logged(play(f"personality {personality}", lines), 1177, 7024) == expected


def test_node_in_a_minority_logs_its_own_loss_of_quorum(play):
    history = play("nodes 3", "5 partition node3 node1,node2; 25 heal node3 node1,node2")

    assert logged(history, 1177, 7024) == [(1177, "node3"), (7024, "node3")]


def test_lost_file_share_logs_1564_and_1563_once(play):
    history = play("nodes 2 mode NodeAndFileShareMajority", "5 witness down; 60 witness up")

    assert logged(history, 1563, 1564) == [(1564, None), (1563, None)]


def test_stopping_the_witness_holder_logs_no_alarm(play):
    lines = "5 stop-node node1; 30 start-node node1"

    assert alarms(play("nodes 4 mode NodeAndDiskMajority", lines)) == []


@pytest.mark.parametrize(("personality", "expected"), [("2012", []), ("2012r2", [(5396, "node2")])])
def test_node_that_meets_a_forced_cluster_logs_5396_from_2012r2(play, personality, expected):
    lines = (
        "5 isolate node2; 5 kill node3; 5 kill node4; 40 force-quorum node1; 70 heal node2; "
        "90 restart node3; 90 restart node4"
    )

    assert logged(play(f"nodes 4 personality {personality}", lines), 5396) == expected
