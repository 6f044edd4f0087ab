"""The tables and plots of a comparison of migrations."""

from collections.abc import Callable

from lab.bench.experiment.findings import departures, describe_difference
from lab.bench.experiment.runs import RESULTS, Result, Run
from lab.bench.experiment.stats import Spread
from lab.bench.experiment.testbed import Measurement
from lab.bench.labels import label
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from lab.report import plots
from lab.report.page import Section, Table

Figure = Callable[[Measurement], float | None]
COLUMNS: tuple[tuple[str, Figure, float], ...] = (
    ("transfer, s", lambda run: run.total_s, 1.0),
    ("copy, s", lambda run: run.copy_s, 1.0),
    ("preparation, s", lambda run: run.prepare_s, 1.0),
    ("round 0, MB/s", lambda run: run.goodput_bytes_per_s, 1e-6),
    ("rounds", lambda run: float(len(run.rounds)) if run.rounds else None, 1.0),
    ("wire, MB", lambda run: float(run.wire_bytes), 1e-6),
    ("blackout, ms", lambda run: run.blackout_s, 1e3),
    ("lost work, ms", lambda run: run.lost_work_s, 1e3),
    ("guest's gap, ms", lambda run: run.gap_s, 1e3),
    ("CPU s/GiB", lambda run: run.cpu_s_per_gib, 1.0),
    ("stolen, %", lambda run: run.stolen_share, 100.0),
)
BRIEF_COLUMNS = [column for column in COLUMNS if column[0] not in ("round 0, MB/s", "stolen, %")]
TRANSFER = Result("transfer", "transfer time", "s")
WITH_SPREAD = ("transfer, s", "blackout, ms")
CAPTION = (
    "Median (min to max). transfer: from when the target's memory is populated until the guest "
    "runs with all of it; vs. first: transfer relative to the first case in the same round; copy: "
    "the rounds and the switchover; lost work: blackout, throttling and waits for pages; "
    "blackout: as reported by the migrating program; guest's gap: from the last write on the "
    "source to the first on the target, which for QEMU includes a 5 ms heartbeat interval; stolen: "
    "CPU steal time."
)


def comparison_table(result: ComparisonResult, *, brief: bool = False) -> Table:
    """Return one row per case. A `brief` table, for terminals, has ranges only in main columns."""
    headings = [
        "case",
        "vs. first",
        *(name for name, _, _ in (BRIEF_COLUMNS if brief else COLUMNS)),
    ]
    rows = [_row(case_result, result.found[0], brief) for case_result in result.found]
    runs = [
        {"case": label(each.case.name), "outcome": "completed", "no_effect": run.no_effect}
        for each in result.found
        for run in each.runs
    ]
    caption = "\n".join([*departures(runs), *([] if brief else [CAPTION])])
    return Table(result.comparison.about, headings, rows, caption)


def _row(case_result: CaseResult, first: CaseResult, brief: bool) -> list[str]:
    if not case_result.runs or case_result.missing:
        return [label(case_result.case.name), f"not available: {case_result.missing or 'not run'}"]
    cells = [label(case_result.case.name), str(case_result.relative_to(first) or "")]
    for heading, figure, factor in BRIEF_COLUMNS if brief else COLUMNS:
        spread = case_result.spread(figure)
        text = spread.scaled(factor).brief(is_count=heading == "rounds") if spread else ""
        cells.append(text.split(" (")[0] if brief and heading not in WITH_SPREAD else text)
    return cells


def conclusion(result: ComparisonResult) -> str:
    """Say how each case differs from the first, by more than the noise."""
    # hvlab's copy time omits the gaps between rounds, which would favour it against QEMU.
    has_qemu = any(case_result.case.qemu for case_result in result.found)
    shown = {"total_s": TRANSFER} if has_qemu else {"copy_s": RESULTS["copy_s"]}
    shown["lost_work_s"] = RESULTS["lost_work_s"]

    def runs_of(case_result: CaseResult) -> list[Run]:
        return [{key: getattr(run, key) for key in shown} for run in case_result.runs]

    first, *others = result.found
    return "\n".join(
        f"{label(other.case.name)} against {label(first.case.name)}: {text}."
        for other in others
        if (text := describe_difference(runs_of(other), runs_of(first), shown))
    )


def comparison_section(result: ComparisonResult) -> Section:
    """Return a comparison's section: its table, and plots of each case's median run."""
    has_runs = [case_result for case_result in result.found if case_result.runs]
    lines = [
        plots.Line(label(case_result.case.name), _plot_data(case_result.median_run))
        for case_result in has_runs
    ]
    pictures = []
    if lines:
        pictures.append((plots.timeline(lines), "Timeline of each case's median run."))
    several = [line for line in lines if len(line.run["rounds"]) > 1]
    if any(row["dirty_pages_at_end"] for line in several for row in line.run["rounds"]):
        pictures.append((plots.rounds(several), "Dirty memory at the end of each round."))
        about = "Unique bytes dirtied by round duration; lines are predictions."
        pictures.append((plots.dirty_curve(several), about))
    predictions = [
        plots.Line(label(case_result.case.name), _plot_data(run))
        for case_result in has_runs
        for run in case_result.runs
        if run.predicted and run.predicted.get("total_s")
    ]
    if predictions:
        pictures.append((plots.predicted(predictions), "Total time, predicted and measured."))
    remarks = [*result.remarks, f"A VM of {result.memory_bytes >> 20} MiB."]
    if result.wire:
        remarks.append(f"iperf3 baseline: {Spread.of(result.wire).scaled(1e-9)} GB/s.")
    return Section(
        result.comparison.name,
        result.comparison.about,
        [comparison_table(result)],
        pictures,
        remarks,
    )


def _plot_data(run: Measurement) -> dict[str, object]:
    names = ("total_s", "whole_s", "prepare_s", "blackout_s", "rounds", "predicted")
    return {name: getattr(run, name) for name in names}
