import json
import random

import pytest
import typer

from cli.errors import UsageError
from lab.bench.experiment.comparison import compare
from lab.bench.experiment.saved import Saved, read_saved
from lab.commands.compare import compare as compare_command
from tests.support.lab.experiment_runs import around, runs_of

MACHINE = "2026-01-01 00:00 UTC: {} processors, 8 GiB; load average at start: {}, 0.10, 0.10"


def saved(times_s, **fields):
    return Saved({"a": runs_of("a", times_s, **fields)})


def write_folder(folder, runs, processors=2, load=0.1, **start):
    folder.mkdir()
    entries = [{"design": "", "machine": MACHINE.format(processors, load), **start}, *runs]
    (folder / "runs.jsonl").write_text("".join(json.dumps(entry) + "\n" for entry in entries))
    return folder


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        (saved(around(1)), saved(around(1.05)), "pass"),
        (saved(around(1)), saved(around(1.2)), "regression"),
        (saved(around(1)), saved(around(0.5)), "improvement"),
        (saved(around(1)), saved([2, 2]), "inconclusive"),
        (saved([1]), saved([1]), "inconclusive"),
        (saved(around(1)), saved([0.7, 1.3, 2.5]), "inconclusive"),
        (saved(around(1)), saved([0, 0, 0]), "inconclusive"),
        (saved(around(1)), saved(around(2), machine_busy=True), "inconclusive"),
        (saved(around(1)), saved(around(1), machine_busy=True), "pass"),
        (saved(around(1), machine_busy=True), saved(around(1)), "inconclusive"),
        (saved(around(1), machine_busy=True), saved(around(2)), "regression"),
    ],
)
def test_verdict(old, new, verdict):
    (row,) = compare(old, new, (), 0.1).rows

    assert row.verdict == verdict


def test_noise_alone_is_hardly_ever_a_regression():
    noise = random.Random(1)

    def noisy():
        return saved([noise.lognormvariate(0, 0.1) for _ in range(3)])

    verdicts = [compare(noisy(), noisy(), (), 0.1).verdict for _ in range(300)]

    assert verdicts.count("regression") <= 3


def test_failed_run_or_missing_case_is_no_pass():
    with_failure = saved(around(1))
    with_failure.runs["a"].append({"outcome": "failed"})
    with_two_cases = Saved({name: runs_of(name, around(1)) for name in "ab"})

    assert compare(saved(around(1)), with_failure, (), 0.1).verdict == "inconclusive"
    assert compare(with_two_cases, saved(around(1)), (), 0.1).verdict == "inconclusive"


def test_runs_without_a_common_case_are_refused():
    with pytest.raises(UsageError, match="no case in common"):
        compare(saved([1]), Saved({"b": []}), (), 0.1)


@pytest.mark.parametrize(("times_s", "code"), [(around(1.25), 1), ([1.25], 4)])
def test_command_names_the_differences_and_exits_with_its_verdict(tmp_path, capsys, times_s, code):
    old = write_folder(tmp_path / "old", runs_of("a", around(1)), settings={"a": {"link": "fast"}})
    new = write_folder(tmp_path / "new", runs_of("a", times_s), 8, settings={"a": {"link": "slow"}})

    with pytest.raises(typer.Exit) as exited:
        compare_command(old, new)

    printed = capsys.readouterr().out
    assert exited.value.exit_code == code
    assert "link: fast -> slow" in printed
    assert "8 processors" in printed


@pytest.mark.parametrize(("last_round_s", "copy_s"), [(0.1, 1.25), (2.0, 3.25)])
def test_released_journal_gets_its_copy_time_and_its_load(tmp_path, last_round_s, copy_s):
    rounds = [{"seconds": 1.0}, {"seconds": last_round_s}]
    run = {"case": "a", "total_s": 9.0, "blackout_s": 0.25, "each_round": rounds}

    (read,) = read_saved(write_folder(tmp_path / "old", [run], load=7.0)).runs["a"]

    assert read["copy_s"] == copy_s
    assert read["machine_busy"]


@pytest.mark.parametrize(
    "text",
    [
        *("", "a,b\n1,2", "[]", "7", "{}", '{"starts": 1}', '{"machine": "", "scale": {}}'),
        '{"starts": [], "migrations": [{"case": "a", "copy_s": "1"}]}',
        '{"starts": [], "migrations": [{"case": "a", "copy_s": NaN}]}',
        '{"starts": [], "migrations": [{"case": "a", "theory_s": "1"}]}',
        '{"starts": [], "migrations": [{"case": "a", "outcome": "predicted"}]}',
    ],
)
def test_file_that_is_no_result_is_refused(tmp_path, text):
    (tmp_path / "x.json").write_text(text)

    with pytest.raises(UsageError, match=r"x\.json is no result"):
        read_saved(tmp_path / "x.json")


def test_interrupted_experiment_is_named(tmp_path):
    runs = runs_of("a", around(1))
    old = write_folder(tmp_path / "old", runs, settings={"a": {}}, repeats=len(runs))
    new = write_folder(tmp_path / "new", runs, settings={"a": {}}, repeats=12)

    compared = compare(read_saved(old), read_saved(new), (), 0.1)

    assert compared.differences == [f"runs: the new one stopped after {len(runs)} of 12"]


def test_case_is_paired_with_its_name_in_an_earlier_release(tmp_path):
    earlier = read_saved(write_folder(tmp_path / "old", runs_of("x=False", around(1))))
    runs = runs_of("x=off", around(1))
    later = read_saved(write_folder(tmp_path / "new", runs, former_names={"x=off": "x=False"}))

    assert compare(earlier, later, (), 0.1).verdict == "pass"
    assert compare(later, earlier, (), 0.1).verdict == "pass"
