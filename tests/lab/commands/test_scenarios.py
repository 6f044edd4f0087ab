import json
import re
from pathlib import Path
from typing import Any

import junitparser
import pytest
from typer.testing import CliRunner

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK
from lab.commands.program import program

SCRIPT = "# A guest that is stopped is gone.\n0 vm sql01 on node1\n5 stop sql01\n"


def play(*args: str | Path) -> tuple[int, str, BaseException | None]:
    result = CliRunner().invoke(program(), ["play", *map(str, args)])
    return result.exit_code, result.stdout, result.exception


def write(folder: Path, text: str) -> Path:
    file = folder / "script"
    file.write_text(text)
    return file


def test_json_result_has_the_scenario_description_and_verdict(tmp_path: Path) -> None:
    write(tmp_path, SCRIPT)

    code, out, _ = play(tmp_path, "--json")

    said = json.loads(out)
    assert (code, said["fabric"], said["verdict"]) == (EXIT_OK, "simulated", "pass")
    assert [run["description"] for run in said["played"]] == ["A guest that is stopped is gone."]


@pytest.mark.parametrize(
    ("more", "code", "verdict"),
    [
        ("expect running = 0", EXIT_OK, "pass"),
        ("expect running = 1", EXIT_FAILED, "fail"),
        ("expect event 1177", EXIT_FAILED, "fail"),
        ("expect failover < 1s", EXIT_INCONCLUSIVE, "inconclusive"),
        ("when event 1177: kill node2", EXIT_INCONCLUSIVE, "inconclusive"),
        ("6 kill node1\n6 kill node2", EXIT_FAILED, "fail"),
    ],
)
def test_exit_code_reflects_the_worst_verdict(
    more: str, code: int, verdict: str, tmp_path: Path
) -> None:
    good, other = tmp_path / "good", write(tmp_path, SCRIPT + more)
    good.write_text(SCRIPT)

    ended, out, _ = play(other, good, "--json")

    said: dict[str, Any] = json.loads(out)
    assert (ended, said["verdict"]) == (code, verdict)
    assert [run["verdict"] for run in said["played"]] == [verdict, "pass"], "all are played"


@pytest.mark.parametrize(
    ("text", "line", "fragment"),
    [
        ("5 dance node1", 1, "unknown command 'dance node1'"),
        ("# Well.\nkill", 2, "incomplete line 'kill'"),
        ("with nodes 3\nwith nodes 3000", 2, "nodes '3000': expected 1 to 16"),
        ("5 kill node1\n\n3 restart node1", 3, "3 s is in the past"),
        ("5 kill node1\nexpect blackout < 1s", 2, "starts no migration"),
        ("5 kill node1\nwhen event 1135 kill node2", 2, "write it after a colon"),
    ],
)
def test_invalid_script_is_rejected_with_file_and_line_before_any_run(
    text: str, line: int, fragment: str, tmp_path: Path
) -> None:
    good, wrong = tmp_path / "good", write(tmp_path, text)
    good.write_text(SCRIPT)

    code, out, why = play(good, wrong)

    assert (code, out) == (EXIT_FAILED, ""), "the good one was not played"
    assert str(why).startswith(f"{wrong}, line {line}: ")
    assert fragment in str(why)


@pytest.mark.parametrize(
    ("text", "line", "fragment"),
    [
        ("with coordinator-host node1\n5 kill node2\n9 restart node2", 1, "its own NICs"),
        ("0 vm a on node1\n5 sync\nwhen event 1201: sync", 2, "write the lines in the order"),
    ],
)
def test_simulation_only_script_is_rejected_on_live_lab_with_file_and_line(
    text: str, line: int, fragment: str, tmp_path: Path
) -> None:
    wrong = write(tmp_path, text)

    _, _, why = play(wrong, "--fabric", "loopback")

    assert re.match(
        re.escape(f"{wrong}, line {line}: this script cannot run on a live lab"), str(why)
    )
    assert fragment in str(why)


def test_unknown_fabric_is_rejected(tmp_path: Path) -> None:
    _, _, why = play(write(tmp_path, SCRIPT), "--fabric", "carrier-pigeon")

    assert "unknown fabric 'carrier-pigeon'" in str(why)


def test_reports_have_every_scenario(tmp_path: Path) -> None:
    write(tmp_path, SCRIPT)
    junit, html = tmp_path / "verdicts.xml", tmp_path / "report.html"

    code, _, _ = play(tmp_path, tmp_path / "script", "--junit", junit, "--html", html)

    assert code == EXIT_OK
    (suite,) = junitparser.JUnitXml.fromstring(junit.read_bytes())
    assert suite.tests == 2
    text = html.read_text()
    assert text.count('class="time-line"') == 2
    assert re.findall(r"(?:src|href)=\"(?!#)", text) == [], "it reads nothing from elsewhere"


def test_a_report_that_cannot_be_written_is_refused_before_anything_starts(tmp_path: Path) -> None:
    _, out, why = play(write(tmp_path, SCRIPT), "--junit", tmp_path / "nowhere" / "verdicts.xml")

    assert "cannot write" in str(why)
    assert out == ""
