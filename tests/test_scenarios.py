"""Run each script in tests/scenarios and compare its log with log.expect."""

import os
from pathlib import Path

import pytest

from lab.verify.scenarios.execution import run_simulated

FOLDERS = sorted(path.parent for path in (Path(__file__).parent / "scenarios").rglob("script"))
LINES_MAX = 40


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_scenario_matches_its_expected_log_and_expectations(folder: Path) -> None:
    """With UPDATE=1, rewrite log.expect. Review the diff before committing it."""
    played = run_simulated(folder).result
    log = played.log
    expected = folder / "log.expect"
    if os.environ.get("UPDATE"):
        expected.write_text(log)

    assert log == expected.read_text()
    assert [expectation for expectation in played.expectations if expectation.is_unmet] == []
    assert len(log.splitlines()) <= LINES_MAX


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_script_starts_with_a_description_comment(folder: Path) -> None:
    assert (folder / "script").read_text().startswith("# ")
