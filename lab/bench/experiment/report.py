"""An experiment's table for the terminal, and its HTML report."""

import statistics
from collections import Counter
from collections.abc import Mapping, Sequence

from lab.bench.experiment.case import Case
from lab.bench.experiment.design import Experiment, Plot, quantities
from lab.bench.experiment.disturbance import were_disturbed
from lab.bench.experiment.findings import (
    answers,
    departures,
    headline,
    headline_result,
    ratio_text,
    warnings,
)
from lab.bench.experiment.response_plot import response_sections
from lab.bench.experiment.runs import (
    RESULTS,
    Run,
    by_outcome,
    comparable,
    describe_outcome,
    of_case,
    setback,
    values,
    with_outcome,
)
from lab.bench.experiment.stats import Spread
from lab.report import plots
from lab.report.page import Page, Section, Summary, Table, Tone, render_page
from protocol.units import exact_bit_rate, exact_size, format_rate, plural

IN_BRIEF_TABLE = ("copy_s", "prepare_s", "blackout_s", "lost_work_s", "total_s", "wire_bytes")
IN_TABLE = (*IN_BRIEF_TABLE, "pages", "rounds", "competing_share")
IN_QEMU_TABLE = ("transfer_s", "blackout_s", "gap_s", "wire_bytes", "cpu_s")
IN_CLUSTER_TABLE = (
    *("total_s", "copy_s", "outage_s", "detection_s", "recovery_s", "blackout_s"),
    *("response_p50_s", "response_p99_s", "client_wait_s", "dropped_connections"),
    *("disk_bytes_per_s", "disk_latency_s", "disk_stall_s"),
)
BRIEF_COLUMNS_MAX = 4
AXIS_UNITS = {
    "s": (", ms", 1e3),
    "bytes": (", MiB", 2**-20),
    "bytes_per_s": (", MB/s", 1e-6),
    "bits_per_s": (", Mbit/s", 8e-6),
    "share": (", %", 100),
}
INTERVAL = "Median, with the minimum and maximum of the repeats."


def as_html(
    experiment: Experiment, runs: Sequence[Run], details: Mapping[str, str], *, predict: bool
) -> str:
    """Return the report: the answer, the plots, the table, and what each case is."""
    plotted = [plot for plot in experiment.plots if any(r.get(plot.y) is not None for r in runs)]
    sections = []
    if failed := [run for run in runs if run["outcome"] == "failed"]:
        rows = [(run["case"], str(run["repeat"]), run["reason"]) for run in failed]
        table = Table("", ("case", "repeat", "reason"), rows)
        sections.append(Section("Failed runs", "", [table], tone=Tone.BAD))
    for plot in plotted:
        title = f"{RESULTS[plot.y].noun} by {plot.x}"
        chart, caption = draw_plot(experiment, runs, plot)
        picture = (chart, "" if predict else caption)
        sections.append(Section(title[0].upper() + title[1:], "", pictures=[picture]))
    sections += [
        *response_sections([case.name for case in experiment.cases], runs),
        Section("All cases", "", [summary(experiment, runs)]),
        Section("Conditions", "", [conditions(experiment)]),
    ]
    page = Page(
        kind="Experiment",
        title=experiment.name,
        subtitle=experiment.about,
        summary=_answer(experiment, runs, predict=predict),
        sections=sections,
        details=details,
    )
    return render_page(page)


def _answer(experiment: Experiment, runs: Sequence[Run], *, predict: bool) -> Summary:
    """Answer the question, or first say that runs are missing; then say how the cases differ."""
    main = headline_result(experiment, runs)
    answer = headline(experiment, runs)
    lines = [*gaps(experiment, runs), *answers(experiment, runs), *warnings(runs, main)]
    planned = len(experiment.cases) * experiment.repeats
    done = f"{len(runs)} of {plural(planned, 'run')} done"
    if predict:
        done = f"Forecast for {len(runs)} of {plural(planned, 'case')}: nothing was migrated"
    if failed := sum(run["outcome"] == "failed" for run in runs):
        return Summary(Tone.BAD, f"{done}, and {failed} failed", [answer, *lines])
    if len(runs) < planned:
        return Summary(Tone.UNKNOWN, done, [answer, *lines, "Repeat the command to continue."])
    if not predict:
        measured = [run["case"] for run in runs if run["outcome"] != "skipped"]
        done = f"{plural(len(set(measured)), 'case')} measured, in {plural(len(measured), 'run')}"
    tone = Tone.INFO if values(runs, main) else Tone.UNKNOWN
    if any(were_disturbed(of_case(runs, case.name), main) for case in experiment.cases):
        tone = Tone.WARN
    if tone is Tone.INFO and any(setback(run) or run.get("fallback") for run in runs):
        tone = Tone.WARN
    return Summary(tone, answer, [*lines, f"{done}."])


def gaps(experiment: Experiment, runs: Sequence[Run]) -> list[str]:
    """Say what was not measured, or not as its case says, and why."""
    lines = departures(runs)
    lacking = [run for run in runs if any(run.get(plot.y) is None for plot in experiment.plots)]
    for reason, count in Counter(filter(None, (run.get("unobserved") for run in lacking))).items():
        lines.append(f"Results are missing in {plural(count, 'run')}, because {reason}.")
    if count := sum(bool(run.get("still_down")) for run in runs):
        lines.append(f"An outage had not ended in {plural(count, 'run')}: it is longer than shown.")
    return lines


def brief_results(experiment: Experiment) -> Sequence[str]:
    """Return the results for a terminal's table."""
    if experiment.has_qemu:
        return IN_QEMU_TABLE
    if experiment.cases[0].cluster is None:
        return IN_BRIEF_TABLE
    wanted = [*experiment.plotted, "client_wait_s", "outage_s"]
    return list(dict.fromkeys(wanted))[:BRIEF_COLUMNS_MAX]


def summary(experiment: Experiment, runs: Sequence[Run], results: Sequence[str] = ()) -> Table:
    """Return one row per case and outcome, with those of `results` that some run has."""
    main = headline_result(experiment, runs)
    if not results and experiment.has_qemu:
        results = IN_QEMU_TABLE
    elif not results:
        is_cluster = experiment.cases[0].cluster
        results = (*experiment.plotted, *IN_CLUSTER_TABLE) if is_cluster else IN_TABLE
    shown = {key: RESULTS[key] for key in results if values(runs, key)}
    counted = "transfer_s" if experiment.has_qemu else "total_s"  # which every measured run has
    rows = []
    for name, baseline in experiment.matched_baselines.items():
        repeats = of_case(runs, name)
        of_baseline = of_case(runs, baseline)
        for outcome, ours in (by_outcome(repeats) or {"": []}).items():
            row = [with_outcome(name, outcome), f"{len(values(ours, counted))} of {len(repeats)}"]
            if name == baseline:
                row.append("baseline")
            elif theirs := comparable(ours, of_baseline):
                row.append(ratio_text(ours, theirs, main))
            else:
                row.append("other outcome" if ours and by_outcome(of_baseline) else "")
            for key, result in shown.items():
                scaled = [value * result.scale for value in values(ours, key)]
                row.append(Spread.of(scaled).brief(is_count=not result.unit) if scaled else "")
            rows.append(row)
    compared = f"{RESULTS[main].heading} vs. baseline"
    headings = ["case", "runs", compared, *(result.label for result in shown.values())]
    caption = f"{INTERVAL} A ratio has its 95 % confidence interval."
    if len(set(experiment.matched_baselines.values())) > 1:
        caption += " Each case is compared with the baseline that has the same other factors."
    return Table("", headings, rows, caption)


def conditions(experiment: Experiment) -> Table:
    """Return what each case migrates, over which link, and with what it is compared."""
    baselines = experiment.matched_baselines
    rows = [
        (
            case.name,
            _describe_workload(case),
            _describe_link(experiment, case),
            _describe_memory(case),
            "-" if baselines[case.name] == case.name else baselines[case.name],
        )
        for case in experiment.cases
    ]
    return Table("Conditions", ("case", "workload", "link", "memory", "compared with"), rows)


def _describe_memory(case: Case) -> str:
    size = exact_size(case.memory_bytes)
    return f"{exact_size(case.used_bytes)} of {size}" if case.conditions.memory_in_use else size


def _describe_workload(case: Case) -> str:
    wanted = case.conditions
    text = case.workload
    if case.cluster:
        stated = {key: value for key, value in case.cluster.stated().items() if "." not in key}
        if "disk" in stated:
            stated["disk"] = exact_size(stated["disk"])
        if "duration" in stated:
            stated["duration"] = f"{stated['duration']:g}s"
        text += "; " + ", ".join(f"{key}={value}" for key, value in stated.items())
    if not wanted.has_load:
        return text
    loads = f"{wanted.source_load or 0} on the source, {wanted.target_load or 0} on the target"
    return f"{text}; busy processes: {loads}"


def _describe_link(experiment: Experiment, case: Case) -> str:
    networks = experiment.topology_for(case).networks
    rates = {name: format_rate(network.rate) for name, network in networks.items() if network.rate}
    if case.link_bytes_per_s:
        link = format_rate(case.link_bytes_per_s)
    else:
        link = ", ".join(f"{name} {rate}" for name, rate in rates.items()) or "unlimited"
    wanted = case.conditions
    for name, shape in case.settings.networks.items():
        if shape.get("delay"):
            link += f"; {name} delay {shape['delay'] * 1e3:g} ms"
        if shape.get("loss"):
            link += f"; {name} loss {shape['loss'] * 100:g} %"
    if wanted.migration_network:
        link += f"; over {wanted.migration_network}"
    if wanted.link_delay:
        link += f"; delay {wanted.link_delay * 1e3:g} ms"
    if wanted.link_loss:
        link += f"; loss {wanted.link_loss * 100:g} %"
    if wanted.competing_traffic:
        network = wanted.competing_network or "the same network"
        link += f"; {exact_bit_rate(wanted.competing_traffic)} of other traffic on {network}"
    limit = case.request.rate
    return f"{link}; migration limited to {format_rate(limit)}" if limit else link


def draw_plot(experiment: Experiment, runs: Sequence[Run], plot: Plot) -> tuple[str, str]:
    """Plot a result against a factor, with a line for each combination of the other factors.

    Outcomes that may not be compared have their own lines. Returns the chart and its caption.
    """
    positions, x_label, ticks = _x_axis(experiment, plot.x)
    result = RESULTS[plot.y]
    measured: dict[str, list[tuple[float, float, float, float]]] = {}
    theory: dict[str, list[tuple[float, float]]] = {}
    upper: dict[str, list[tuple[float, float]]] = {}
    groups = [
        (x, case, group)
        for x, case in zip(positions, experiment.cases, strict=True)
        for group in by_outcome(of_case(runs, case.name)).values()
    ]
    has_split_case = len(groups) > len({case.name for _, case, _ in groups})
    names_outcomes = has_split_case or any(setback(group[0]) for _, _, group in groups)
    for x, case, ours in groups:
        others = [f"{key}={value}" for key, value in case.levels.items() if key != plot.x]
        name = "" if plot.x == "case" else ", ".join(filter(None, (case.entry, *others)))
        if names_outcomes:
            outcome = describe_outcome(ours[0])
            name = with_outcome(name, outcome) if name else outcome or "completed"
        if figures := values(ours, plot.y):
            y = Spread.of(figures).scaled(result.scale)
            measured.setdefault(name, []).append((x, y.least, y.median, y.most))
        predicted = "copy_s" if case.settings.is_one_migration else "total_s"
        if plot.y == predicted and (expected := values(ours, "theory_s")):
            theory.setdefault(name, []).append((x, statistics.median(expected)))
        if plot.y == "outage_s" and (longest := values(ours, "bound_max_s")):
            theory.setdefault(name, []).append((x, min(values(ours, "bound_min_s"))))
            upper.setdefault(name, []).append((x, max(longest)))
    curves = [
        plots.Curve(name, theory.get(name, ()), points, upper_bound=upper.get(name, ()))
        for name, points in measured.items()
    ]
    caption = INTERVAL
    if upper:
        caption += " Dashed: the shortest and the longest outage that the protocol allows."
    elif theory and plot.y == "total_s":
        caption += " Dashed: the time that the VMs' memory needs on the link."
    elif theory:
        caption += " Dashed: theory."
    return plots.curves(curves, x_label, result.label, ticks), caption


def _x_axis(experiment: Experiment, factor: str) -> tuple[Sequence[float], str, list[str]]:
    """Return each case's position, the label, and the ticks' names unless they are numbers."""
    levels = [case.levels.get(factor, case.name) for case in experiment.cases]
    unit, numbers = quantities(levels) if factor != "case" else ("", [])
    if factor in ("rate", "link") and 0 in numbers:
        pairs = zip(levels, numbers, strict=True)
        levels = [level if number else "unlimited" for level, number in pairs]
    elif numbers and (len(set(numbers)) > 1 or experiment.cases[0].cluster is None):
        is_in_bits = unit == "bytes_per_s" and any("bit" in str(level) for level in levels)
        suffix, scale = AXIS_UNITS.get("bits_per_s" if is_in_bits else unit, ("", 1.0))
        return [number * scale for number in numbers], factor + suffix, []
    ticks = list(dict.fromkeys(map(str, levels)))
    return [ticks.index(str(level)) for level in levels], factor, ticks
