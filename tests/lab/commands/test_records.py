import json
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from lab.commands.program import program
from lab.verify.checker.record import End, Line, serialize_line
from tests.lab.verify.checker.lines import LAB, runs

WELL = [LAB, *runs("node1", 1.0, 5.0), *runs("node2", 6.0, 9.0, epoch=2), End(at=9.0)]
TWICE = [LAB, *runs("node1", 1.0, 7.0), *runs("node2", 6.0, 9.0, epoch=2), End(at=9.0)]


def called(*args: str) -> Result:
    return CliRunner().invoke(program(), list(args))


def written(folder: Path, lines: list[Line]) -> str:
    path = folder / "run.jsonl"
    path.write_text("".join(map(serialize_line, lines)))
    return str(path)


@pytest.mark.parametrize(
    ("lines", "code", "verdict"),
    [
        (WELL, 0, "holds"),
        (TWICE, 1, "violated"),
        (TWICE[:-1], 1, "violated"),
        (WELL[:-1], 4, "inconclusive"),
        ([LAB, End(at=1.0)], 4, "inconclusive"),
    ],
)
def test_the_exit_code_is_the_verdict(
    lines: list[Line], code: int, verdict: str, tmp_path: Path
) -> None:
    result = called("check", written(tmp_path, lines), "--json")

    assert result.exit_code == code
    assert json.loads(result.output)["verdict"] == verdict


def test_violation_is_shown_with_the_conflicting_lines(tmp_path: Path) -> None:
    result = called("check", written(tmp_path, TWICE))

    assert "vm1 runs on node1 at epoch 1 and on node2 at epoch 2 at once" in result.output
    assert f"line 3: {serialize_line(TWICE[2]).rstrip()}" in result.output
    assert result.output.endswith("Violated: I1, I17.\n")


def test_invalid_or_missing_record_file_gives_a_clear_error(tmp_path: Path) -> None:
    (tmp_path / "notes").write_text("Nothing to see.\n")

    assert "line 1 is not valid JSON" in str(called("check", str(tmp_path / "notes")).exception)
    assert "No such file" in str(called("check", str(tmp_path / "lost")).exception)


def test_play_writes_a_checkable_record_and_never_overwrites_one(tmp_path: Path) -> None:
    (tmp_path / "script").write_text(
        "# The guests of a node that dies start elsewhere.\n0 vm sql01 on node1\n20 kill node1\n"
        "80 restart node1\n"
    )
    file = str(tmp_path / "run.jsonl")

    result = called("play", str(tmp_path), "--record", file)
    assert result.exit_code == 0, result.output
    judged = called("check", file, "--json")
    assert judged.exit_code == 0, judged.output
    kept = {
        row["id"] for row in json.loads(judged.output)["invariants"] if row["verdict"] == "holds"
    }
    assert kept >= {"I1", "I2", "I7", "I8", "I17", "I18", "L1", "L2", "L6"}

    again = called("play", str(tmp_path), "--record", file)
    assert "already exists" in str(again.exception)


def test_record_option_requires_a_single_simulated_run() -> None:
    result = called("play", "mine", "--fabric", "loopback", "--record", "run.jsonl")

    assert result.exit_code != 0
    assert "--record needs a single" in f"{result.output} {result.exception}"
