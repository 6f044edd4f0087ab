"""Run an experiment. Each finished run is appended to a journal, from which it can continue."""

import fcntl
import itertools
import json
import os
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import IO, Any

import uvloop

from agent.memory.io.guest_memory import available_bytes
from cli.errors import RequestRefused
from lab.bench.experiment import one_run
from lab.bench.experiment.case import Case
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.design import Experiment
from lab.bench.experiment.identity import (
    as_begun,
    changed_conditions,
    require_same_inputs,
    start_entry,
)
from lab.bench.experiment.labs import OWN_LAB, LabChoice, Labs, lab_topology, scratch_folder
from lab.bench.experiment.placement import PropertyUnavailable
from lab.bench.experiment.progress import LAB_START_S, estimate_run_s, rough_time, time_left_s
from lab.bench.experiment.qemu.cases import run_qemu_case
from lab.bench.experiment.results import write_results
from lab.bench.experiment.running_lab import read_settings, require_same_settings
from lab.bench.experiment.runs import RESULTS, Run, describe_outcome, setback
from lab.bench.experiment.saved import JOURNAL, upgraded
from lab.bench.experiment.stats import interleaved
from lab.bench.experiment.testbed import Testbed
from lab.bench.experiment.undoing import NotRestored
from lab.common.errors import LabError, TopologyError
from lab.containers.remote import Report, has_this_version, run_at, run_on_fabric
from lab.containers.remote_messages import PartialResult
from lab.containers.temporary_lab import engine_for
from lab.deploy.shared_folder import shared_lab
from lab.net.compose.fabric import ComposeFabric
from lab.net.fabric.layout import COMPOSE
from lab.process.home import Home
from lab.process.interrupts import interrupt_on_termination, uninterrupted
from lab.topology.topology import Topology
from protocol.advice import advise
from protocol.client.io.site import Site
from protocol.error_codes import ErrorCode
from protocol.io.clock import boottime
from protocol.units import exact_size, plural
from protocol.workload import BUILTIN_TRACES, parse_workload

FORECAST_S = 5.0


@interrupt_on_termination()
def run_experiment(
    experiment: Experiment,
    folder: Path,
    note: Callable[[str], None],
    *,
    predict: bool = False,
    lab: LabChoice = OWN_LAB,
) -> tuple[dict[str, Any], list[Run]]:
    """Do the runs that `folder` lacks, and write the results. Return them as JSON and as runs."""
    check_can_run(experiment, lab, predict=predict)
    experiment = replace(experiment, repeats=1) if predict else experiment
    if not (folder / JOURNAL).exists() and folder.is_dir() and any(folder.iterdir()):
        raise TopologyError(f"{folder} holds other files: choose an empty folder with --output")
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / JOURNAL).open("a+b") as journal:
        entries, whole_bytes = _read(journal)
        continues = any("case" in entry for entry in entries)  # a start that failed binds nobody
        if continues:
            design = entries[0].get("design")
            experiment = as_begun(experiment, design, folder, predict=predict, lab=lab)
            now = start_entry(experiment, predict=predict, lab=lab)
            is_complete = not _missing_runs(experiment, entries)
            continues = _keep_or_set_aside(entries, now, lab, folder, note, is_complete=is_complete)
        if not continues:
            entries = []
            whole_bytes = 0
        journal.truncate(whole_bytes)
        done = [entry for entry in entries if "case" in entry]
        todo = _missing_runs(experiment, entries)
        estimates_s = [
            FORECAST_S if predict else estimate_run_s(case, experiment.topology) for _, case in todo
        ]
        if todo and not predict:
            estimates_s[0] += LAB_START_S + experiment.warmup * estimates_s[0]
        note(
            f"{experiment.name}: {plural(len(experiment.cases), 'case')}, {len(done)} runs done, "
            f"{len(todo)} to do; about {rough_time(sum(estimates_s))}, or more if the guests write "
            f"fast. It measures {lab}."
        )
        began_s = boottime()
        numbers = itertools.count(1)

        def record(entry: Run) -> None:
            journal.write(json.dumps(entry).encode() + b"\n")
            journal.flush()
            os.fsync(journal.fileno())
            entries.append(entry)
            if "case" in entry:
                number = next(numbers)
                share = sum(estimates_s[:number]) / sum(estimates_s)
                left = rough_time(time_left_s(sum(estimates_s), boottime() - began_s, share))
                described = describe_run(entry, experiment.main_result)
                note(f"[{number}/{len(todo)}] {described} (about {left} left)")

        try:
            if todo:
                do_runs(experiment, todo, record, predict=predict, lab=lab)
            else:
                note("To measure again, choose another folder with --output.")
        except KeyboardInterrupt:
            effect = "measure again" if lab.api else "continue"
            note(f"Interrupted. Results so far are in {folder}; repeat the command to {effect}.")
            raise
        finally:
            with uninterrupted():
                data = write_results(experiment, entries, folder, predict)
    return data, [entry for entry in entries if "case" in entry]


def check_can_run(experiment: Experiment, lab: LabChoice, *, predict: bool = False) -> None:
    """Raise TopologyError for what is known to be impossible before a lab starts."""
    if experiment.has_qemu and predict:
        raise TopologyError("QEMU's migrations have no forecast: omit --predict")
    if experiment.has_qemu and (lab.api or lab.fabric == COMPOSE):
        raise TopologyError(
            "QEMU migrates on this machine, and is compared only with a new lab here: use "
            "--fabric loopback or netns, without --name and --api"
        )
    if lab.api and experiment.topology:
        raise TopologyError(
            f"the experiment {experiment.name} has a topology, and so needs a lab of its own: omit "
            "--name and --api"
        )
    is_elsewhere = lab.fabric == COMPOSE or (lab.api and (lab.console or not lab.record))
    if is_elsewhere and any(case.settings.disk_in_use for case in experiment.cases):
        raise TopologyError(
            "disk_in_use imports a file of this machine, which these nodes cannot read: use a lab "
            "on loopback or netns, without --api"
        )
    stated = {key for case in experiment.cases for key in case.conditions.stated()}
    stated |= {key for case in experiment.cases if case.cluster for key in case.cluster.stated()}
    if predict and (unknown := sorted(stated - {"memory_in_use"})):
        raise TopologyError(f"a forecast would ignore {', '.join(unknown)}: omit --predict")
    filled = max((case.used_bytes for case in experiment.cases if case.fill != "zero"), default=0)
    if not predict and 2 * filled > (free := available_bytes()):
        raise TopologyError(
            f"a VM of {exact_size(filled)} needs twice that while it migrates, and this machine "
            f"has {free >> 20} MiB free: use less memory, or fill: zero"
        )
    for case in experiment.cases:
        vms = case.settings.vms
        if vms > 1 and case.fill != "zero" and (vms + 1) * case.used_bytes > available_bytes():
            raise TopologyError(
                f"{vms} VMs of {exact_size(case.used_bytes)} need more than the "
                f"{available_bytes() >> 20} MiB that are free: use fewer or smaller ones"
            )


def planned_runs(experiment: Experiment) -> list[tuple[int, Case]]:
    """Return the repeat, from 1, and the case of every run, in order."""
    return [(n + 1, case) for n, case in interleaved(experiment.cases, experiment.repeats)]


def describe_run(run: Run, main_result: str = "copy_s") -> str:
    result = run["reason"]
    if key := next((key for key in (main_result, "total_s") if run.get(key) is not None), None):
        shown = RESULTS[key]
        figure = f"{run[key]:.2f} s" if shown.unit == "s" else shown.median_text([run[key]])
        result = f"{shown.heading} {figure}"
    busy = ", machine busy" if run.get("machine_busy") else ""
    if not setback(run) and (restarts := describe_outcome(run)):
        result += f", {restarts}"
    return f"{run['case']}: {setback(run) or run['outcome']}, {result}{busy}"


def _keep_or_set_aside(
    entries: Sequence[Run],
    now: Run,
    lab: LabChoice,
    folder: Path,
    note: Callable[[str], None],
    *,
    is_complete: bool,
) -> bool:
    """Return whether the journal's runs count. If not, copy it to another file."""
    starts = [entry for entry in entries if "design" in entry]
    require_same_inputs(starts, now, folder)
    changes = "; ".join(changed_conditions(starts[-1], now))
    if lab.api and not changes:  # its faults and the load of its other VMs cannot be compared
        changes = "the running lab may have changed since"
    if not changes:
        return True
    if is_complete:
        raise TopologyError(
            f"{folder} has finished runs that had other conditions ({changes}): choose another "
            f"folder with --output, and compare the two with {advise('compare', folder, 'NEW')}"
        )
    copies = (folder / f"runs-{number}.jsonl" for number in itertools.count(1))
    copy = next(path for path in copies if not path.exists())
    with copy.open("xb") as file:
        file.write((folder / JOURNAL).read_bytes())
        file.flush()
        os.fsync(file.fileno())
    note(f"All runs are done again under the new conditions ({changes}). {copy} has the old ones.")
    return False


def _missing_runs(experiment: Experiment, entries: Sequence[Run]) -> list[tuple[int, Case]]:
    done = {(entry["case"], entry["repeat"]) for entry in entries if "case" in entry}
    return [(n, case) for n, case in planned_runs(experiment) if (case.name, n) not in done]


def _read(journal: IO[bytes]) -> tuple[list[Run], int]:
    """Lock the journal. Return its entries and their size, without a line cut short by a crash."""
    try:
        fcntl.flock(journal, fcntl.LOCK_EX | fcntl.LOCK_NB)
        journal.seek(0)
        content = journal.read()
        whole = content[: content.rfind(b"\n") + 1]
        entries = upgraded([dict(json.loads(line)) for line in whole.splitlines()])
    except BlockingIOError:
        raise LabError(f"another experiment is writing {journal.name}: wait for it") from None
    except (ValueError, TypeError, KeyError, AttributeError):
        raise LabError(f"{journal.name} is damaged: choose another folder with --output") from None
    return entries, len(whole)


def do_runs(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    record: Callable[[Run], None],
    *,
    predict: bool = False,
    lab: LabChoice = OWN_LAB,
) -> None:
    """Pass `record` the journal's entry for this start, and then one for each run."""
    record(start_entry(experiment, predict=predict, lab=lab))
    with engine_for(lab.fabric, lambda _line: None), scratch_folder(experiment) as scratch:
        run_all = _run_in_containers if lab.fabric == COMPOSE else _run_all
        if _can_run_in_console(experiment, lab):
            run_all = _run_in_console
        uvloop.run(run_all(experiment, todo, lab, scratch, record, predict=predict))


async def _run_all(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    lab: LabChoice,
    scratch: Path,
    record: Callable[[Run], None],
    *,
    predict: bool,
) -> None:
    async with Labs(experiment, lab, scratch) as labs:
        skipped = await _check_running_lab(experiment, labs) if lab.api else {}
        settings = await read_settings(lab.api) if lab.api else {}
        for repeat, case in todo:
            if reason := skipped.get(case.name):
                record(
                    {"case": case.name, "repeat": repeat, "outcome": "skipped", "reason": reason}
                )
                continue
            if case.qemu:
                run = await run_qemu_case(case, scratch / "qemu")
                record({"case": case.name, "repeat": repeat, **run})
                continue
            testbed = await labs.testbed_for(case, predict=predict)
            run = await _run(testbed, case, experiment.warmup, predict)
            if lab.api and run["outcome"] not in ("failed", "skipped"):
                await require_same_settings(lab.api, settings)
            record({"case": case.name, "repeat": repeat, **run})
            if run["outcome"] in ("failed", "skipped"):  # it has not undone its changes
                if lab.fabric == COMPOSE:  # only the host can replace the lab
                    return
                await testbed.stop()


async def _run_in_containers(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    lab: LabChoice,
    scratch: Path,
    record: Callable[[Run], None],
    *,
    predict: bool,
) -> None:
    """Start a lab for each series of runs that have the same topology."""
    remaining = list(todo)

    def topology_of(planned: tuple[int, Case]) -> Topology:
        _, case = planned
        return experiment.topology_for(case) if predict else lab_topology(experiment, case, COMPOSE)

    def on_note(text: str) -> None:
        print(text, file=sys.stderr)

    def on_run(run: PartialResult) -> None:
        remaining.pop(0)
        record(json.loads(run.json))

    while remaining:
        topology, series = next(itertools.groupby(remaining, topology_of))
        work = partial(_run_series, experiment, list(series), lab, predict=predict)
        await run_on_fabric(
            work, topology, ComposeFabric(), Home.temporary(scratch / "home"), on_note, on_run
        )


def _can_run_in_console(experiment: Experiment, lab: LabChoice) -> bool:
    if lab.console is None:
        return False
    traces = {parse_workload(case.workload).trace for case in experiment.cases}
    if not traces <= {"", *BUILTIN_TRACES}:
        reason = "the trace files are on the host"
    elif not has_this_version(Site(container=lab.console)):
        reason = "it has another version of hvlab"
    else:
        return True
    print(
        f"Only the Compose lab's API is used, without faults or links, because {reason}.",
        file=sys.stderr,
    )
    return False


async def _run_in_console(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    lab: LabChoice,
    scratch: Path,
    record: Callable[[Run], None],
    *,
    predict: bool,
) -> None:
    def on_progress(run: str | PartialResult) -> None:
        assert isinstance(run, PartialResult)
        record(json.loads(run.json))

    assert lab.console is not None
    work = partial(_run_in_enclosing_lab, experiment, todo, predict=predict)
    await run_at(Site(container=lab.console), work, on_progress)


async def _run_in_enclosing_lab(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    _home: Home,
    report: Report,
    *,
    predict: bool,
) -> None:
    lab = LabChoice(api=os.environ["HVLAB_API"], record=shared_lab())
    with tempfile.TemporaryDirectory(prefix="hvlab-experiment-") as scratch:
        await _run_series(experiment, todo, lab, Home(Path(scratch)), report, predict=predict)


async def _run_series(
    experiment: Experiment,
    todo: Sequence[tuple[int, Case]],
    lab: LabChoice,
    home: Home,
    report: Report,
    *,
    predict: bool,
) -> None:
    def record(run: Run) -> None:
        report(PartialResult(json.dumps(run)))

    await _run_all(experiment, todo, lab, home.root, record, predict=predict)


async def _check_running_lab(experiment: Experiment, labs: Labs) -> dict[str, str]:
    """Refuse any case before the first one runs. Return the cases to skip, with the reasons."""
    skipped = {}
    for case in experiment.cases:
        if case.cluster:
            try:
                await one_run.check(await labs.testbed_for(case, predict=False), case)
            except PropertyUnavailable as error:
                if not experiment.is_builtin:  # which must suit every version of Windows
                    raise
                skipped[case.name] = str(error)
    return skipped


async def _run(testbed: Testbed, case: Case, warmup: int, predict: bool) -> Run:
    """Do one run. In a new lab, first do and discard `warmup` runs of the same case."""
    is_cold = not testbed.is_warm
    await testbed.start()  # if this fails, the experiment ends and can be continued
    testbed.is_warm = True
    try:
        if predict:
            return await one_run.predict(testbed, case)
        for _ in range(warmup if is_cold else 0):
            await one_run.measure(testbed, case)
        return await one_run.measure(testbed, case)
    except Unsupported:
        raise
    except LabError as error:
        if isinstance(error, NotRestored) and not testbed.is_own:
            raise
        if isinstance(error, RequestRefused) and error.code == ErrorCode.POST_COPY_UNAVAILABLE:
            reason = f"it was refused: {str(error).removesuffix('.')}"
            return {"outcome": "skipped", "reason": reason, "fallback": error.code}
        return {"outcome": "failed", "reason": str(error)}
