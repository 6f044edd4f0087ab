"""Read the results that `hvlab experiment` or `hvlab bench` of any release has saved."""

import contextlib
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, TypeVar

from cli.errors import UsageError
from lab.bench.experiment import actions
from lab.bench.experiment.runs import RESULTS, Run, as_fallen_back, with_copy_time
from protocol.failure_causes import fallback_of_released_reason
from protocol.io.text_file import read_text_file
from protocol.renamed_fields import MIGRATION_FIELDS, with_current_names

T = TypeVar("T")

JOURNAL = "runs.jsonl"
FILE_BYTES_MAX = 256 << 20
_FACT_KEYS = ("source", "lab", "topology", "policies", "warmup", "timeout_s")
_NO_BENCHMARKS = ("versions", "features", "failures", "evidence", "error")
_MACHINE = re.compile(r".* UTC: ((\d+) processors.*); load average at start: ([\d.]+),.*")


@dataclass
class Saved:
    """The runs and the settings of each case, and facts such as the machine."""

    runs: dict[str, list[Run]] = field(default_factory=dict)
    settings: dict[str, dict[str, Any]] = field(default_factory=dict)
    facts: dict[str, str] = field(default_factory=dict)
    other_parts: list[str] = field(default_factory=list)
    """The benchmarks whose results are not runs of cases."""

    main_results: dict[str, str] = field(default_factory=dict)
    """By case. Older releases did not record it."""

    results_to_judge: dict[str, dict[str, bool]] = field(default_factory=dict)
    """By case, as from `Experiment.results_to_judge`. Releases up to 0.6.0 did not record them."""

    planned_runs: int = 0
    """Of a single experiment. Releases up to 0.8.0 did not record it."""

    former_names: dict[str, str] = field(default_factory=dict)
    """The names that releases up to 0.8.0 gave to cases, where they differ."""

    def named_like(self, other: "Saved") -> "Saved":
        """Return this run with the former names of those cases that `other` has under them."""
        names = {
            name: former
            for name, former in self.former_names.items()
            if former in other.runs and name not in other.runs
        }

        def renamed(by_case: dict[str, T]) -> dict[str, T]:
            return {names.get(case, case): value for case, value in by_case.items()}

        return replace(
            self,
            runs=renamed(self.runs),
            settings=renamed(self.settings),
            main_results=renamed(self.main_results),
            results_to_judge=renamed(self.results_to_judge),
        )


def upgraded(entries: Sequence[Run]) -> list[Run]:
    """Return a journal's entries with what older releases did not record, if it can be derived."""
    action_by_case = {
        case: settings.get("action", "")
        for start in entries
        if "case" not in start
        for case, settings in start.get("settings", {}).items()
    }
    return [
        _upgrade_run(entry, action_by_case.get(entry["case"], ""))
        if "case" in entry
        else _upgrade_start(entry)
        for entry in entries
    ]


def _upgrade_start(start: Run) -> Run:
    """The keys of `settings` are the names of cases, which stay as they are."""
    if "settings" not in start:
        return start
    settings = {
        case: with_current_names(values, MIGRATION_FIELDS)
        for case, values in start["settings"].items()
    }
    return {**start, "settings": settings}


def _upgrade_run(run: Run, action_text: str = "") -> Run:
    run = with_current_names(run, MIGRATION_FIELDS)
    if fallback_of_released_reason(run.get("reason") or ""):
        return as_fallen_back(run)
    run = with_copy_time(run)
    if run.get("operation_outcome") or run.get("outcome") != "completed" or not action_text:
        return run
    try:
        action = actions.parse_action(action_text)
    except ValueError:  # its fault has been renamed since
        return {**run, "operation_outcome": "unknown"}
    if action.operation == actions.NONE:
        return run
    if not action.fault or run.get("wire_bytes") is not None:  # counted only after a commit
        outcome = "completed"
    elif action.migrates_live:
        outcome = "cancelled" if action.fault.startswith("cancel") else "failed"
    else:
        outcome = "unknown"
    return {**run, "operation_outcome": outcome}


def features_of(entries: Sequence[Run]) -> dict[str, str]:
    """Return the features of the machines on which a journal's runs took place."""
    seen: dict[str, set[str]] = {}
    for entry in entries:
        is_start = "machine" in entry and "case" not in entry
        features = entry.get("features", {}) if is_start else {}
        for name, value in {**features, "dirty_tracker": entry.get("dirty_tracker")}.items():
            if value:
                seen.setdefault(name, set()).add(str(value))
    return {name: ", ".join(sorted(texts)) for name, texts in seen.items()}


def read_saved(path: Path) -> Saved:
    """Read a folder of results or a JSON file. Raises UsageError if it is neither."""
    saved = Saved()
    try:
        file = path
        if path.is_dir():
            file = path / JOURNAL if (path / JOURNAL).exists() else path / "experiment.json"
        if file.suffix.lower() == ".jsonl":
            _add_entries(saved, _read_journal(file))
            with contextlib.suppress(OSError, ValueError):  # a killed experiment has none
                latest = read_text_file(file.with_name("experiment.json"), FILE_BYTES_MAX)
                _add_results_to_judge(saved, saved.runs, json.loads(latest))
        else:
            data = json.loads(read_text_file(file, FILE_BYTES_MAX))
            if "starts" in data:
                _add_entries(saved, _entries_of_experiment(data, file.with_name(JOURNAL)))
                _add_results_to_judge(saved, saved.runs, data)
            else:
                _add_bench(saved, data)
    except OSError as error:
        raise _no_result(path, f"cannot read {file.name}: {error.strerror}") from None
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        raise _no_result(path, "it has other content, or is damaged") from None
    if any(run.get("outcome") == "predicted" for runs in saved.runs.values() for run in runs):
        raise _no_result(path, "it has forecasts")
    if not saved.runs:
        raise _no_result(path, "it has no runs of an experiment, a comparison or the guide")
    return saved


def _no_result(path: Path, reason: str) -> UsageError:
    return UsageError(
        f"{path} is no result to compare ({reason}): name a folder that hvlab experiment wrote, or "
        "a JSON file of hvlab bench"
    )


def _read_journal(file: Path) -> list[Run]:
    *lines, last = read_text_file(file, FILE_BYTES_MAX).split("\n")
    entries = [json.loads(line) for line in lines if line.strip()]
    try:
        return [*entries, json.loads(last)]
    except ValueError:  # empty, or cut short by a crash
        return entries


def _entries_of_experiment(data: Mapping[str, Any], journal: Path) -> list[Run]:
    """Prefer the same runs in a journal, whose rounds give the copy times of older releases."""
    entries = [*data["starts"], *data["migrations"]]
    detailed = _read_journal(journal) if journal.exists() else []
    return detailed if len(detailed) == len(entries) and detailed[:1] == entries[:1] else entries


def _add_entries(saved: Saved, entries: Sequence[Run], prefix: str = "") -> None:
    was_busy = False
    for entry in upgraded(entries):
        if "case" in entry:
            _add_run(saved, prefix + entry["case"], entry, was_busy)
            continue
        was_busy = _add_facts(saved, entry)
        for case, former in entry.get("former_names", {}).items():
            saved.former_names[prefix + case] = prefix + former
        if not prefix:
            saved.planned_runs = entry.get("repeats", 0) * len(entry.get("settings", {}))
        for case, settings in entry.get("settings", {}).items():
            saved.settings[prefix + case] = dict(settings)
            if entry.get("main_result") in RESULTS:
                saved.main_results[prefix + case] = entry["main_result"]
            _add_results_to_judge(saved, [prefix + case], entry)
    saved.facts |= features_of(entries)


def _add_results_to_judge(saved: Saved, cases: Iterable[str], data: Mapping[str, Any]) -> None:
    """The last call wins, because the plots of a finished experiment can still be changed."""
    stated = data.get("results_to_judge", {})
    if known := {key: bool(is_required) for key, is_required in stated.items() if key in RESULTS}:
        saved.results_to_judge |= dict.fromkeys(cases, known)


def facts_of(start: Mapping[str, Any]) -> dict[str, str]:
    """Return what decided the results of one start, apart from the settings of its cases."""
    match = _MACHINE.fullmatch(start["machine"])
    facts = {
        "machine": match[1] if match else start["machine"],
        **start.get("versions", {}),
        **{key: start[key] for key in _FACT_KEYS if key in start},
        **{f"the content of {name}": digest for name, digest in start.get("inputs", {}).items()},
        **start.get("features", {}),
    }
    return {name: str(value) for name, value in facts.items()}


def changed_facts(old: Mapping[str, Any], new: Mapping[str, Any], absent: str) -> list[str]:
    return [
        f"{key}: {old.get(key, absent)} -> {new.get(key, absent)}"
        for key in {**old, **new}
        if old.get(key) != new.get(key)
    ]


def _add_facts(saved: Saved, start: Mapping[str, Any]) -> bool:
    """Return whether the load average, which is all that older releases have, was too high."""
    match = _MACHINE.fullmatch(start["machine"])
    saved.facts |= facts_of(start)
    return match is not None and float(match[3]) >= int(match[2])


def _add_run(saved: Saved, case: str, run: Run, was_busy: bool) -> None:
    figures = [run.get(key) for key in (*RESULTS, "theory_s", "bound_min_s", "bound_max_s")]
    figures += [abs(row["seconds"]) for row in run.get("each_round") or ()]
    if not all(figure is None or 0 <= figure < 1e18 for figure in figures):
        raise ValueError("a result is out of range")
    if run.get("machine_busy") is None:
        run = {**run, "machine_busy": was_busy}
    saved.runs.setdefault(case, []).append(run)


def _add_bench(saved: Saved, data: Mapping[str, Any]) -> None:
    was_busy = _add_facts(saved, data)
    saved.facts |= features_of([dict(data)])
    for name, part in data.items():
        if not isinstance(part, dict) or name in _NO_BENCHMARKS:
            continue
        is_busy = name in data["machine_busy"] if "machine_busy" in data else was_busy
        if "experiments" in part:
            for title, experiment in part["experiments"].items():
                entries = [*experiment["starts"], *experiment["migrations"]]
                _add_entries(saved, entries, f"{name}/{title}: ")
        elif "comparisons" in part:
            for title, comparison in part["comparisons"].items():
                _add_comparison(saved, f"{name}/{title}", comparison, is_busy)
        elif "cases" in part and "about" in part:
            _add_comparison(saved, name, part, is_busy)
        else:
            saved.other_parts.append(name)


def _add_comparison(saved: Saved, name: str, data: Mapping[str, Any], is_busy: bool) -> None:
    for case in with_current_names(data["cases"], MIGRATION_FIELDS):
        key = f"{name}: {case['name']}"
        guest = {"memory": data["memory_bytes"], "workload": case["load"], "policy": case["policy"]}
        saved.settings[key] = guest | case["transfer_options"]
        saved.facts |= features_of(case["runs"])
        _add_results_to_judge(saved, [key], data)
        if case["missing"] and case["runs"]:
            _add_run(saved, key, {"outcome": "failed"}, is_busy)
        for run in case["runs"]:
            # Here `total_s` leaves out the preparation, and `rounds` is a list.
            renamed = {
                "total_s": run["whole_s"],
                "transfer_s": run["total_s"],
                "each_round": run["rounds"],
                "rounds": len(run["rounds"]) or None,
            }
            _add_run(saved, key, _upgrade_run(run | renamed), is_busy)
