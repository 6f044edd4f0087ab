"""The report on a migration, its chart and its memory map."""

from dataclasses import asdict

import pytest

from console.live import attempt as report
from console.live import memory_map, rates
from console.live.memory_map import FRAMES_MAX, RECORDINGS_MAX, Recording, Recordings
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.why.attempts import explain_attempt
from protocol.names import PAGE_BYTES, AttemptId, Verify
from tests.console.pictures.api_data import renamed, text_of
from tests.coordinator.builders import SQL, A, B
from tests.coordinator.driver import formed, with_vm
from tests.support.parsed_html import MARKUP, ParsedHtml

MIB = 1 << 20
MAP = {
    **{"round": 0, "post_copy": False, "age_s": 0.0, "cell_bytes": MIB, "memory_bytes": 4 * MIB},
    **{"not_sent": [0, 0, 50, 100], "not_sent_bytes": 3 * MIB // 2},
    **{"dirty": [100, 1, 0, 0], "dirty_bytes": MIB},
    **{"round_s": 2.0, "round_sent_bytes": 20_000_000, "round_written_bytes": 4_000_000},
}


def record(outcome):
    world = with_vm(formed())
    world["a"].requests_commit = outcome == "completed"
    world.ask(MigrateVm(SQL, A if outcome == "refused" else B, "", Verify.OFF))
    if outcome == "cancelled":
        world.ask(CancelAttempt(AttemptId(1)))
    world.after(1)
    return world.attempt(1)


def drawn(attempt):
    why = None
    if not report.is_running(attempt):
        why = {"answers": [asdict(cause) for cause in explain_attempt(attempt, [attempt], [])[1]]}
    return report.render_summary(attempt) + report.render_details(attempt, None, why)


@pytest.mark.parametrize(
    ("outcome", "fragments"),
    [
        (None, ("Copying dirty pages", "measured during the switchover")),
        ("completed", ("Completed", "Last pages", "hvlab why 1")),
        ("cancelled", ("Cancelled", "an operator cancelled it")),
        ("refused", ("Refused", "No memory has been sent")),
    ],
)
def test_each_outcome_is_reported_and_names_are_escaped(outcome, fragments):
    attempt = record(outcome)
    plain, marked = (drawn(renamed(attempt, ("sql01", "a", "b"), end)) for end in ("x", MARKUP))

    assert all(word in text_of(plain) for word in fragments), text_of(plain)
    assert ParsedHtml(marked).structure == ParsedHtml(plain).structure
    assert ParsedHtml(marked).count(MARKUP) >= 2


ROUND = {
    "round": 0,
    "seconds": 2.0,
    "pages": 1000,
    "dirty_bytes_per_s": 50 * PAGE_BYTES,
    "overlap_s": 0.0,
    "round_trip_s": None,
}


def test_rate_of_a_round_counts_the_time_that_its_pages_were_still_in_buffers():
    late = ROUND | {"overlap_s": 0.75, "round_trip_s": 0.25}

    [interval] = rates.intervals({"rounds": [late]}, None)

    assert interval.sent == 400 * PAGE_BYTES


def test_the_rates_include_the_round_in_progress_but_no_dirty_rate_of_a_paused_guest():
    finished = [ROUND, ROUND | {"round": 1, "dirty_bytes_per_s": None}]
    sent, dirtied = 500 * PAGE_BYTES, 50 * PAGE_BYTES

    assert rates.intervals({"rounds": []}, MAP) == [rates.Interval(2.0, 10e6, 2e6)]
    assert rates.intervals({"rounds": finished}, MAP) == [
        rates.Interval(2.0, sent, dirtied),
        rates.Interval(2.0, sent, None),
    ]


def test_cells_are_filled_by_their_share_and_one_dirty_page_is_visible():
    texts = ParsedHtml(memory_map.render(MAP)).texts

    assert "M0 10h10v-10h-10zM12 10h10v-10h-10zM24 10h10v-5h-10z" in texts
    assert "M0 10h10v-10h-10zM12 10h10v-2h-10z" in texts
    assert "Not sent: 1.5 MiB, Sent: 1.5 MiB, Dirty again: 1 MiB" in texts


def test_a_long_recording_is_thinned_evenly_and_keeps_both_ends():
    recording = Recording()
    for number in range(10 * FRAMES_MAX):
        recording.add({**MAP, "round": number})
        recording.add({**MAP, "round": number, "age_s": 1.0})

    kept = [frame["round"] for frame in recording.frames]
    assert FRAMES_MAX / 2 <= len(kept) <= FRAMES_MAX
    assert (kept[0], kept[-1]) == (0, 10 * FRAMES_MAX - 1)
    assert sum(number < 5 * FRAMES_MAX for number in kept) == pytest.approx(len(kept) / 2, abs=5)


def test_looking_at_unwatched_attempts_does_not_displace_a_recording():
    recordings = Recordings()
    recordings.of("watched").add(MAP)
    for number in range(2 * RECORDINGS_MAX):
        recordings.of(number)
    assert recordings.of("watched").frames == [MAP]


def test_prediction_is_marked_by_its_difference_and_not_by_its_range():
    figures = {"total_s": 1.0, "blackout_s": 0.01, "wire_bytes": 4096, "rounds": 0}
    errors = {"total_s": 3.41, "blackout_s": 0.0, "wire_bytes": 0.016, "rounds": 2e9}
    attempt = record("completed") | {
        "predicted": {**figures, "bounds": dict.fromkeys(figures, (0, 9, 9))},
        "explained": {"errors": errors, "outside": ["wire_bytes"], "message": ""},
    }

    rows = report.render_details(attempt, None, None).split("<tr")
    (total,) = (row for row in rows if "Total time" in row)
    (sent,) = (row for row in rows if "On the wire" in row)

    assert "+341%" in total
    assert "warning" in total
    assert "+2%" in sent
    assert "warning" not in sent
    assert "4 KiB" in sent
