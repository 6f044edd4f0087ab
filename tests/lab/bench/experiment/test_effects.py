"""A run that did not do what its case says tells so, and its times stay apart."""

import csv
import json

import pytest

from lab.bench.experiment.comparison import Comparison, compare
from lab.bench.experiment.effects import checked, missed_write_rate, unused_in_forecast
from lab.bench.experiment.findings import answers, headline
from lab.bench.experiment.report import draw_plot, gaps, summary
from lab.bench.experiment.results import write_results
from lab.bench.experiment.runner import describe_run
from lab.bench.experiment.runs import as_fallen_back
from lab.bench.experiment.saved import Saved, read_saved, upgraded
from lab.common.errors import LabError
from tests.support.lab.experiment_design import load
from tests.support.lab.experiment_runs import around, runs_of

ROUND = dict.fromkeys(
    ("compressed_pages", "delta_pages", "cached_pages", "throttle", "resumed_over")
)
TRAVEL = {
    "streams": 1,
    "compress": "off",
    "delta_bytes": 0,
    "reuse": False,
    "stripe": False,
    "rate_bytes_per_s": 0,
}
START = {"design": "", "machine": "a laptop", "versions": {}}
COMPLETED = {"operation_outcome": "completed", "restarts": 0}
ABORTED = {"operation_outcome": "failed", "restarts": 0, "reason": "The target died."}
TWO_CASES = "cases: [{name: plain}, {name: hit}]"


def row_of(tmp_path, settings, **facts):
    """Check a migration. Each of `facts` is a field of its record, its round or its options."""
    (case,) = load(tmp_path, f"fixed: {{{settings}}}").cases
    record = {"network": "lan", "steps": {}, "verified": None, "blackout_s": 0.01, **facts}
    record |= {"rounds": [ROUND | facts], "transfer_options": TRAVEL | facts}
    return checked(case, {"copy_s": 1.0}, [record], ["lan", "csv"])


@pytest.mark.parametrize(
    ("settings", "without_effect", "with_effect"),
    [
        ("policy: post-copy", {}, {"steps": {"S14": 1.0}}),
        ("policy: auto-converge", {}, {"throttle": 0.2}),
        ("compress: zstd", {"compress": "zstd"}, {"compressed_pages": 1}),
        ("MigrationCompression: auto", {"compress": "auto"}, {"compressed_pages": 1}),
        ("level: 3", {}, {"compress": "zstd"}),
        ("delta: 1MiB", {"delta_bytes": 1 << 20}, {"delta_pages": 1}),
        ("reuse: true", {"reuse": True}, {"cached_pages": 1}),
        ("streams: 3, memory: 32MiB", {"streams": 3}, {"streams": 2}),
        ("stripe: true", {"stripe": True}, {"streams": 2}),
        ("rate: 2MB/s", {"rate_bytes_per_s": 10**6}, {"rate_bytes_per_s": 2 * 10**6}),
        ("downtime: 1ms", {"missed_downtime": {"cause": "commit"}}, {"missed_downtime": None}),
        ("link: 1Gbit/s, action: cancel", {"resumed_over": "csv"}, {"resumed_over": "lan"}),
    ],
)
def test_setting_is_named_only_if_it_had_no_effect(tmp_path, settings, without_effect, with_effect):
    setting = settings.partition(":")[0]

    assert list(row_of(tmp_path, settings, **without_effect)["no_effect"]) == [setting]
    assert not row_of(tmp_path, settings, **without_effect | with_effect)["no_effect"]


@pytest.mark.parametrize(
    "settings",
    [
        "clear_dirty: round",
        "downtime: 9ms, policy: clark",
        "competing_network: lan",
        "duration: 1s",
        "action: drain, vms: 2",
    ],
)
def test_setting_with_nothing_to_act_on_is_named(tmp_path, settings):
    assert list(row_of(tmp_path, settings)["no_effect"]) == [settings.partition(":")[0]]


@pytest.mark.parametrize("facts", [{"blackout_s": None}, {"memory_lost": "The source died."}])
def test_incomplete_record_is_no_evidence_against_a_setting(tmp_path, facts):
    assert not row_of(tmp_path, "policy: post-copy", **facts)["no_effect"]


def test_forecast_names_an_option_that_it_ignores(tmp_path):
    (case,) = load(tmp_path, "fixed: {policy: post-copy, verify: full}").cases

    assert list(unused_in_forecast(case)) == ["verify"]


def test_migration_beside_its_link_fails_the_run(tmp_path):
    with pytest.raises(LabError, match="csv instead of lan"):
        row_of(tmp_path, "link: 1Gbit/s", network="csv")


def test_fallback_and_unused_setting_are_in_the_report_and_the_data(tmp_path):
    unused = row_of(tmp_path, "level: 3")
    fell_back = as_fallen_back(row_of(tmp_path, "policy: post-copy"))
    runs = [{"case": "plain", **unused}, {"case": "hit", **fell_back}]

    write_results(load(tmp_path, TWO_CASES), runs, tmp_path, predict=False)

    plain, hit = csv.DictReader((tmp_path / "migrations.csv").read_text().splitlines())
    report = (tmp_path / "report.html").read_text()
    assert plain["no_effect"].startswith("level: ")
    assert hit["outcome"] == "skipped"
    assert hit["fallback"] == "post-copy-unavailable"
    assert not hit["copy_s"]
    assert "fell back" in report
    assert "level did not take effect" in report


def test_failed_operation_is_neither_pooled_nor_compared(tmp_path):
    experiment = load(tmp_path, TWO_CASES)
    runs = runs_of("plain", [4], **COMPLETED) + runs_of("hit", [8], **COMPLETED)
    runs += runs_of("hit", [1, 1], **ABORTED)

    (answer,) = answers(experiment, runs)
    chart, _ = draw_plot(experiment, runs, experiment.plots[0])

    assert "is 4.00 s (plain) and 8.00 s (hit)" in headline(experiment, runs)
    assert "8.00 s against 4.00 s" in answer
    assert summary(experiment, runs, ["copy_s"]).rows[1:] == [
        ["hit", "1 of 3", "2.00", "8.00"],
        ["hit [operation failed]", "2 of 3", "other outcome", "1.00"],
    ]
    assert "operation failed" in chart
    assert "The target died." in gaps(experiment, runs)[0]
    assert "completed" not in describe_run(runs[-1])


@pytest.mark.parametrize(("operation_outcome", "count"), [(None, 1), ("completed", 0)])
def test_restart_is_compared_only_if_it_spoils_no_operation(tmp_path, operation_outcome, count):
    runs = runs_of("plain", [1], **COMPLETED)
    runs += runs_of("hit", [5], operation_outcome=operation_outcome, restarts=1)

    assert len(answers(load(tmp_path, TWO_CASES), runs)) == count


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        (COMPLETED, ABORTED, "inconclusive"),
        ({"restarts": 0}, {"restarts": 1}, "inconclusive"),
        (ABORTED, ABORTED, "pass"),
        ({}, {"restarts": 1}, "pass"),  # a release that did not count them
    ],
)
def test_compare_pairs_only_equal_outcomes(old, new, verdict):
    sides = [Saved({"a": runs_of("a", around(1), **fields)}) for fields in (old, new)]

    assert compare(*sides, (), 0.1).verdict == verdict


def test_failovers_of_different_numbers_of_vms_share_a_line(tmp_path):
    experiment = load(tmp_path, "fixed: {action: kill}\nfactors: {vms: [1, 2]}")
    runs = runs_of("vms=1", [1], outage_s=5, restarts=1)
    runs += runs_of("vms=2", [1], outage_s=6, restarts=2)

    chart, _ = draw_plot(experiment, runs, experiment.plots[0])

    assert "restart" not in chart


def test_released_runs_get_their_outcomes():
    start = START | {"settings": {"hit": {"action": "migration-fails at=copy"}}}
    runs = runs_of("hit", [1]) + runs_of("hit", [1], wire_bytes=9)
    runs += runs_of("plain", [1], reason="Fell back to pre-copy because the target reported: no.")

    _, failed, completed, fell_back = upgraded([start, *runs])

    assert failed["operation_outcome"] == "failed"
    assert completed["operation_outcome"] == "completed"
    assert fell_back["outcome"] == "skipped"


def saved(folder, file, blackouts_s, tracker="kernel", **start):
    folder.mkdir()
    entries = [START | start]
    for blackout_s in blackouts_s:
        entries += runs_of("default", [1], blackout_s=blackout_s, dirty_tracker=tracker)
    (folder / "runs.jsonl").write_text("".join(json.dumps(entry) + "\n" for entry in entries))
    write_results(load(folder, file), entries, folder, predict=False)
    return read_saved(folder)


@pytest.mark.parametrize(
    ("plots", "blackouts_s", "verdict", "named"),
    [
        ("{x: case, y: blackout_s}", around(3), "regression", "(blackout)"),
        (
            "[{x: case, y: copy_s}, {x: case, y: blackout_s}]",
            [0.5, 1, 2],
            "inconclusive",
            "blackout",
        ),
        ("[{x: case, y: copy_s}, {x: case, y: recovery_s}]", around(3), "pass", "(copy time)"),
        ("{x: case, y: recovery_s}", around(1), "inconclusive", "(recovery time)"),
        ("[]", around(3), "regression", "(blackout)"),
        ("[]", [0.5, 1, 2], "pass", "(copy time). Undecided: blackout"),
    ],
)
def test_compare_judges_and_names_the_plotted_results(tmp_path, plots, blackouts_s, verdict, named):
    old = saved(tmp_path / "old", f"plots: {plots}", around(1))
    new = saved(tmp_path / "new", f"plots: {plots}", blackouts_s)

    compared = compare(old, new, (), 0.1)

    assert compared.verdict == verdict
    assert named in compared.message


def test_comparison_that_judged_nothing_is_no_pass():
    assert Comparison([], 0.1, [], []).verdict == "inconclusive"


def test_compare_lists_the_features_in_which_the_machines_differ(tmp_path):
    old = saved(tmp_path / "old", "{}", [1], features={"rmem_max": "4194304"})
    new = saved(tmp_path / "new", "{}", [1], "map", features={"rmem_max": "212992"})

    differences = compare(old, new, (), 0.1).differences

    assert "dirty_tracker: kernel -> map" in differences
    assert "rmem_max: 4194304 -> 212992" in differences


@pytest.mark.parametrize(
    ("bytes_per_s", "throttle", "is_named"), [(50e6, 0, True), (95e6, 0, False), (50e6, 0.5, False)]
)
def test_guest_that_cannot_write_at_its_rate_is_named(tmp_path, bytes_per_s, throttle, is_named):
    (case,) = load(tmp_path, "fixed: {workload: 'service+wave:rate=100MB/s', clients: 1}").cases
    records = [{"rounds": [{"throttle": throttle}]}]

    assert bool(missed_write_rate(case, bytes_per_s, records)) == is_named


@pytest.mark.parametrize(
    ("fixed", "factor", "is_unused"),
    [
        ("action: storage-move", "disk: [16MiB]", True),
        ("action: storage-move, disk_in_use: 8MiB", "disk: [16MiB]", True),
        ("action: storage-move, disk_in_use: all", "disk: [16MiB]", False),
        ("action: storage-move, disk: 16MiB", "disk_in_use: [8MiB]", False),
        ("action: storage-move, disk: 16MiB", "memory: [8MiB]", True),
        ("action: drain", "disk: [16MiB]", True),
        ("action: quick-migration", "memory: [8MiB]", False),
        ("action: quick-migration, memory_in_use: 4MiB", "memory: [8MiB]", True),
        ("fill: zero", "memory: [8MiB]", True),
        ("action: kill", "disk: [16MiB]", False),
    ],
)
def test_size_that_no_byte_depends_on_is_reported(tmp_path, fixed, factor, is_unused):
    (case,) = load(tmp_path, f"fixed: {{{fixed}}}\nfactors: {{{factor}}}").cases
    no_effect = checked(case, {"total_s": 1.0}, [], ["lan"])["no_effect"]

    assert (factor.partition(":")[0] in no_effect) is is_unused


@pytest.mark.parametrize("stopped_at_limit", [True, False])
def test_run_that_ended_at_a_limit_is_named_whatever_its_reason_says(tmp_path, stopped_at_limit):
    row = row_of(tmp_path, "policy: 2008r2", stopped_at_limit=stopped_at_limit)
    runs = [{"case": "plain", **row, "reason": "Reached the end of my patience."}]

    write_results(load(tmp_path, TWO_CASES), runs, tmp_path, predict=False)

    (stored,) = csv.DictReader((tmp_path / "migrations.csv").read_text().splitlines())
    report = (tmp_path / "report.html").read_text()
    assert stored["stopped_at_limit"].lower() == str(stopped_at_limit).lower()
    assert ("did not converge in 1 run" in report) is stopped_at_limit
