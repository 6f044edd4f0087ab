"""Which experiment may continue the runs in a folder."""

import asyncio
import json

import pytest

from lab.bench.experiment.comparison import compare
from lab.bench.experiment.design import load_experiment
from lab.bench.experiment.identity import start_entry
from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.runner import run_experiment
from lab.bench.experiment.running_lab import SETTINGS, read_settings, require_same_settings
from lab.bench.experiment.saved import read_saved
from lab.common.errors import LabError, TopologyError
from tests.cli.fake_api import FakeApi, serving


@pytest.fixture
def api():
    with serving(FakeApi()) as fake:
        yield fake


def with_trace(folder, last_page, repeats=1):
    intervals = [[0.1, f"1-{last_page}"]]
    trace = {"kind": "hvlab-trace", "format": 1, "memory_bytes": "8MiB", "intervals": intervals}
    (folder / "app.json").write_text(json.dumps(trace))
    (folder / "e.yaml").write_text(
        f"repeats: {repeats}\nwarmup: 0\nfixed: {{memory: 8MiB, workload: 'trace:app.json'}}\n"
    )
    return load_experiment(folder / "e.yaml")


def save_one_run(experiment, folder, lab=OWN_LAB, **changes):
    start = start_entry(experiment, predict=False, lab=lab) | changes
    run = {"case": "default", "repeat": 1, "outcome": "failed", "reason": "the stored run"}
    folder.mkdir()
    (folder / "runs.jsonl").write_text(f"{json.dumps(start)}\n{json.dumps(run)}\n")
    return folder


def test_edited_trace_is_refused(tmp_path):
    output = save_one_run(with_trace(tmp_path, 10), tmp_path / "out")

    with pytest.raises(TopologyError, match=r"app\.json changed.*--output"):
        run_experiment(with_trace(tmp_path, 1500), output, print)


def test_comparison_names_an_edited_trace(tmp_path):
    old = save_one_run(with_trace(tmp_path, 10), tmp_path / "old")
    new = save_one_run(with_trace(tmp_path, 1500), tmp_path / "new")

    (difference,) = compare(read_saved(old), read_saved(new), (), 0.1).differences

    assert "app.json" in difference


def test_finished_runs_of_the_same_conditions_are_reused(tmp_path):
    experiment = with_trace(tmp_path, 10)
    output = save_one_run(experiment, tmp_path / "out")

    _, runs = run_experiment(experiment, output, print)

    assert len(runs) == 1


@pytest.mark.parametrize(
    ("key", "value"), [("source", "other"), ("warmup", 3), ("machine", "other")]
)
def test_finished_runs_of_other_conditions_are_refused_and_kept(key, value, tmp_path):
    experiment = with_trace(tmp_path, 10)
    output = save_one_run(experiment, tmp_path / "out", **{key: value})
    before = (output / "runs.jsonl").read_text()

    with pytest.raises(TopologyError, match=rf"{key}.*--output"):
        run_experiment(experiment, output, print)

    assert (output / "runs.jsonl").read_text() == before


def test_finished_runs_in_a_running_lab_are_not_reused(tmp_path, api):
    experiment = with_trace(tmp_path, 10)
    lab = LabChoice(api=api.url)
    output = save_one_run(experiment, tmp_path / "out", lab)

    with pytest.raises(TopologyError, match=r"running lab.*--output"):
        run_experiment(experiment, output, print, lab=lab)


def test_change_of_a_running_lab_between_two_runs_is_refused(api):
    rate = {"name": "MigrationRate", "writable": True}
    rates = ((200, [rate | {"value": value}]) for value in (0, 0, 10))
    api.respond("GET /cluster/properties", *rates)
    for route in SETTINGS:
        api.respond(f"GET {route}", (200, []))
    before = asyncio.run(read_settings(api.url))
    asyncio.run(require_same_settings(api.url, before))

    with pytest.raises(LabError, match="MigrationRate: 0 -> 10"):
        asyncio.run(require_same_settings(api.url, before))


@pytest.mark.live
@pytest.mark.slow
def test_runs_of_other_conditions_are_set_aside_and_done_again(tmp_path):
    output = save_one_run(with_trace(tmp_path, 10), tmp_path / "out", source="other")
    before = (output / "runs.jsonl").read_text()

    _, runs = run_experiment(with_trace(tmp_path, 10, repeats=2), output, print)

    assert [run["outcome"] for run in runs] == ["completed", "completed"]
    assert (output / "runs-1.jsonl").read_text() == before
