import contextlib
import json
from pathlib import Path

import pytest
import typer

from cli.errors import UsageError
from lab.bench.benchmark import PartResult
from lab.bench.output import Output, unused_files
from lab.bench.parts import BENCHMARKS
from lab.bench.runner import parse_memory, run, run_and_keep, select_benchmarks, show_list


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


def test_list_has_every_benchmark(capsys):
    show_list(BENCHMARKS)

    listing = capsys.readouterr().out
    assert [name for name in BENCHMARKS if f" {name} " not in listing] == []


def test_selection_drops_duplicates_and_keeps_order():
    assert select_benchmarks(BENCHMARKS, ["drain", "guide", "drain"]) == ["drain", "guide"]
    assert select_benchmarks(BENCHMARKS, []) == list(BENCHMARKS)


@pytest.mark.parametrize(("name", "remedy"), [("qemu", "hvlab experiment qemu"), ("x", "drain")])
def test_unknown_name_is_refused_with_a_remedy(name, remedy):
    with pytest.raises(typer.BadParameter, match=remedy):
        select_benchmarks(BENCHMARKS, [name])


def test_memory_is_refused_where_an_experiment_sets_it():
    files = {"html_file": None, "json_file": None}

    with pytest.raises(typer.BadParameter, match="cluster/drain --print"):
        run(BENCHMARKS, ["drain"], rounds=1, memory="16MiB", as_json=False, **files)


@pytest.mark.parametrize(("text", "size"), [("1GiB", 1 << 30), ("512MiB", 1 << 29)])
def test_memory_sizes_are_parsed_with_units(text: str, size: int) -> None:
    assert parse_memory(text) == size


@pytest.mark.parametrize("text", ["", "1GB", "-1MiB", "0MiB", "4KiB", "lots"])
def test_invalid_memory_size_is_rejected(text: str) -> None:
    with pytest.raises(typer.BadParameter):
        parse_memory(text)
