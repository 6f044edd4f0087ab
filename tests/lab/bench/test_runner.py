import contextlib
import json
from pathlib import Path

import pytest
import typer

from cli.errors import UsageError
from lab.bench import Part
from lab.bench.benchmark import PartResult
from lab.bench.output import Output, unused_files
from lab.bench.runner import GOALS, estimate_s, parse_goals, run_and_keep, show_list


def output_in(folder):
    files = {"html_file": folder / "b.html", "json_file": folder / "b.json"}
    return Output(selected=["drain"], memory_bytes=1 << 20, rounds=1, **files)


@pytest.mark.live
def test_failed_benchmark_keeps_its_results_so_far(tmp_path):
    output = output_in(tmp_path)

    def measure():
        output.results["drain"] = PartResult({"runs": 1}, [])
        raise OSError("no space")

    failure = run_and_keep("drain", measure, output)

    data = json.loads(output.json_file.read_text())
    assert "no space" in str(failure)
    assert data["drain"] == {"runs": 1}
    assert data["failures"] == {"drain": "no space"}
    assert 'class="summary bad"' in output.html_file.read_text()


def test_file_that_cannot_be_written_is_refused(tmp_path):
    with pytest.raises(UsageError, match=r"b\.html"):
        output_in(tmp_path / "missing").check_writable()


def test_default_files_replace_no_earlier_result(tmp_path):
    (tmp_path / "guide.json").touch()

    with contextlib.chdir(tmp_path):
        assert unused_files("guide") == (Path("guide-2.html"), Path("guide-2.json"))


def test_list_has_the_benchmarks_for_users_first(capsys):
    show_list()
    assert " page-path " not in capsys.readouterr().out

    show_list(with_tuning=True)

    for_users, _, for_tuning = capsys.readouterr().out.partition("for tuning hvlab")
    assert " failover " in for_users
    assert " page-path " not in for_users
    assert " page-path " in for_tuning


@pytest.mark.live
def test_comparison_on_a_busy_machine_names_no_winner(tmp_path):
    output = output_in(tmp_path)
    output.busy.append("policies")

    run_and_keep("policies", lambda: PartResult({}, [], conclusion="a ratio of 0.63"), output)

    assert "too busy" in output.results["policies"].conclusion


def test_only_selects_a_part_of_the_links_benchmark():
    sections = GOALS[Part.LINKS]
    assert parse_goals("fast", sections) == ["fast"]
    assert estimate_s("links", goals=["fast"]) < estimate_s("links")
    with pytest.raises(typer.BadParameter, match="slow, fast"):
        parse_goals("blackout", sections)
