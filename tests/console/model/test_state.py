"""The console's copy of the cluster, its notices, and its strip of migrations."""

import pytest

from console.model.banners import banners
from console.model.cells import STATE_TONES, state_cell, vm_status
from console.model.migrations import RESULT_S, RUNNING_MAX, WATCHABLE_S, Strip, watchable_rate
from console.model.state import ATTEMPTS_MAX, ClusterState
from protocol.units import parse_rate
from tests.console.states import QUORUM, attempt, cluster_state, migration, status


def titles(strip, state):
    return [note.title or note.text for _, note, _ in strip.notes(state, lambda *_: [])]


def test_healthy_cluster_is_current_and_has_no_banner() -> None:
    state = cluster_state()

    assert (state.stale, list(banners(state))) == ("", [])


@pytest.mark.parametrize(
    ("fields", "problem", "title"),
    [
        ({}, "connection refused", "No coordinator answers"),
        ({"quorum": QUORUM | {"has_quorum": False}}, "", "The cluster has no quorum"),
        ({"leader": None}, "", "No coordinator leads the cluster"),
    ],
)
def test_stale_data_is_marked(fields, problem, title) -> None:
    state = cluster_state(**fields)
    state.problem = problem
    (note,) = banners(state)

    assert state.stale
    assert note.title == title
    assert "out of date" in note.text


def test_servers_without_a_cluster_do_not_lack_quorum() -> None:
    state = cluster_state(cluster=None, nodes=[], vms=[], quorum=QUORUM | {"has_quorum": False})

    assert (state.stale, list(banners(state))) == ("", [])
    assert "Connecting" in next(banners(ClusterState())).text


def test_takeover_is_noted_across_a_time_without_leader() -> None:
    state = cluster_state()
    state.set_status(status(leader=None))
    assert state.takeover == ""

    state.set_status(status(leader="c2", term=2))
    assert "c2 has taken over from c1" in state.takeover


def test_only_new_events_of_lost_memory_name_their_vms() -> None:
    state = cluster_state()
    fates = {"old": "lost", "off": "discarded", "new": "lost", "runs": None}
    state.add_events(
        {"index": index, "vm": vm, "memory": outcome}
        for index, (vm, outcome) in enumerate(fates.items(), 101)
    )

    assert state.lost_memory(after=101) == ["new"]


def test_records_that_the_stream_skipped_are_fetched() -> None:
    state = cluster_state(migrations=[migration(1), migration(2, "vm2", "Queued")])
    assert state.missing_attempts() == {1}

    state.set_attempt(attempt(1))
    assert state.missing_attempts() == set()

    state.set_status(status())
    assert state.missing_attempts() == {1}

    state.set_attempt(attempt(1, "completed"))
    state.set_attempt(attempt(1))  # a late progress event
    assert state.missing_attempts() == set()


def test_history_is_bounded_and_events_are_not_repeated() -> None:
    state = cluster_state()
    for number in range(2 * ATTEMPTS_MAX):
        state.set_attempt(attempt(number, "completed"))
    state.add_events({"index": index} for index in (1, 2, 2, 1, 3))

    assert len(state.attempts) == ATTEMPTS_MAX
    assert [event["index"] for event in state.events] == [1, 2, 3]


def test_vm_status_shows_progress_and_saved_state() -> None:
    state = cluster_state(vms=["Online", "Offline"], saved=["vm2"], migrations=[migration()])
    state.set_attempt(attempt(sent=50))

    assert [vm_status(state, vm).text for vm in ("vm1", "vm2")] == ["Migrating, 45%", "Saved"]


def test_states_of_different_colour_differ_in_icon_and_text() -> None:
    cells = [state_cell(name) for name in (*STATE_TONES, "Offline", "SomethingNew")]

    assert all(cell.icon and cell.text for cell in cells)
    assert len({(cell.icon, cell.tone) for cell in cells}) == len({cell.icon for cell in cells})


def test_strip_shows_progress_then_the_result_until_it_is_dismissed() -> None:
    strip, state = Strip(), cluster_state(migrations=[migration()])
    state.set_attempt(attempt(0, "failed"))  # ended before the page was opened
    assert titles(strip, state) == ["Migrating vm1 from node1 to node2"]

    state.set_attempt(attempt(1, "completed"))
    assert titles(strip, state) == ["vm1 migrated to node2"]

    strip.dismiss(state)
    assert titles(strip, state) == []


@pytest.mark.parametrize(("outcome", "left"), [("completed", 0), ("cancelled", 0), ("failed", 1)])
def test_result_leaves_the_strip_by_itself_unless_it_is_a_failure(outcome, left) -> None:
    strip, state = Strip(), cluster_state(migrations=[migration()])
    titles(strip, state)
    strip.expire(state, 0.0)
    state.set_attempt(attempt(1, outcome))

    strip.expire(state, 100.0)
    assert len(titles(strip, state)) == 1
    strip.expire(state, 100.0 + RESULT_S)
    assert len(titles(strip, state)) == left


def test_post_copy_is_shown_as_running_until_its_pages_have_arrived() -> None:
    strip, state = Strip(), cluster_state(migrations=[migration()])
    fetching = {"live": attempt(1)["live"] | {"step": "S14"}, "steps": {"S14": 1.0}}
    state.set_attempt(attempt(1) | fetching)
    assert titles(strip, state) == ["Migrating vm1 from node1 to node2"]

    state.paused_critical = frozenset({"vm1"})

    ((_, note, _),) = strip.notes(state, lambda *_: ())
    assert "waits for its pages from node1" in note.text


def test_strip_shows_a_migration_that_began_and_ended_between_two_redraws() -> None:
    strip, state = Strip(), cluster_state()
    assert titles(strip, state) == []

    state.set_attempt(attempt(1, "failed"))
    state.last_streamed = 1

    assert titles(strip, state) == ["The live migration of vm1 failed"]
    assert titles(Strip(), state) == []


def test_strip_of_a_large_drain_is_short_and_starts_with_the_running_migration() -> None:
    queued = [migration(number, f"vm{number}", "Queued") for number in range(1, 100)]
    shown = titles(Strip(), cluster_state(migrations=[*queued, migration(100, "last")]))

    assert len(shown) == RUNNING_MAX + 1
    assert "last" in shown[0]
    assert "96 more" in shown[-1]


@pytest.mark.parametrize(("memory", "dirty"), [(2**26, 0), (3 * 10**9, 0), (2**30, 2e7)])
def test_watchable_rate_takes_about_half_a_minute(memory, dirty) -> None:
    rate, seconds = watchable_rate({"memory_bytes": memory, "dirty_bytes_per_s": dirty})

    assert round(memory / (parse_rate(rate) - dirty)) == seconds
    assert seconds == pytest.approx(WATCHABLE_S, rel=0.1)


def test_watchable_rate_of_a_small_vm_is_the_lowest_that_the_api_accepts() -> None:
    assert watchable_rate({"memory_bytes": 2**24, "dirty_bytes_per_s": 0}) == ("1MB/s", 17)
