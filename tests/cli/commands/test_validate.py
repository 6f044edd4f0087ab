"""`hvlab validate`: its requests, output and exit codes."""

from pathlib import Path
from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call

LINE = {"result": "Warning", "text": "Node node1 has one adapter only."}
KNOWN = {"name": "Validate IP Configuration", "category": "Network", "description": "Addresses."}
TEST = {
    **KNOWN,
    **{"result": "Warning", "begun_at": 10.0, "ended_at": 11.0, "lines": [LINE], "tables": []},
}
LISTED: dict[str, Any] = {
    **{"validation": 3, "report": "Test-Cluster on 2026.03.01 At 12.00.00", "state": "Completed"},
    **{"doing": "", "nodes": ["node1", "node2"], "begun_at": 10.0, "ended_at": 12.5},
    **{"result": "ClusterConditionallyApproved", "message": "Look at the warnings first."},
    **{"categories": [{"category": "Network", "result": "Warning"}], "total": 1, "tested": 1},
}
ROW = {**LISTED, "tests": [TEST]}
RUNNING = {**ROW, "state": "Running", "doing": "Nodes try every way.", "tests": [], "result": None}
PAGE = {"report": ROW["report"], "html": "<!doctype html>"}


@pytest.fixture
def validated(api: FakeApi) -> FakeApi:
    """An API whose validation finishes after a while."""
    api.respond("POST /validations", (202, {"validation": 3}))
    api.respond("GET /validations/3", (200, RUNNING), (200, RUNNING), (200, ROW))
    api.respond("GET /validations/3/report", (200, PAGE))
    return api


def test_validate_prints_progress_and_warnings_and_writes_the_report(
    validated: FakeApi, tmp_path: Path
) -> None:
    file = tmp_path / "report.html"

    result = call(validated.url, "validate", "node1", "node2", "--report", str(file))

    assert result.code == EXIT_OK
    assert result.err.splitlines() == ["Nodes try every way."]
    for fragment in (
        "node1, node2, 1 test in 2.5 s",
        "Warning: Validate IP Configuration: Node node1 has one adapter only.",
        "ClusterConditionallyApproved: Look at the warnings first.",
    ):
        assert fragment in result.out
    assert file.read_text() == PAGE["html"]
    assert validated.bodies("POST /validations") == [
        {"nodes": ["node1", "node2"], "include": [], "ignore": []}
    ]


def test_unapproved_validation_exits_with_code_1(validated: FakeApi) -> None:
    bad = {**ROW, "result": "ClusterNotApproved"}
    validated.respond("GET /validations/3", (200, bad))

    result = call(
        validated.url, "validate", "--include", "Network", "--ignore", "Storage", "--json"
    )

    assert (result.code, result.data, result.err) == (EXIT_FAILED, bad, "")
    assert validated.bodies("POST /validations") == [
        {"nodes": [], "include": ["Network"], "ignore": ["Storage"]}
    ]


def test_inconclusive_validation_exits_4_and_is_not_called_unapproved(validated: FakeApi) -> None:
    row = {**ROW, "result": "ClusterNotApproved", "inconclusive": True}
    validated.respond("GET /validations/3", (200, row))

    result = call(validated.url, "validate")

    assert result.code == EXIT_INCONCLUSIVE
    assert f"Inconclusive: {row['message']}" in result.out


def test_tests_and_earlier_validations_are_listed_and_shown_again(validated: FakeApi) -> None:
    validated.respond("GET /validation-tests", (200, [KNOWN]))
    validated.respond("GET /validations", (200, [LISTED]))
    validated.respond("GET /validations/3", (200, ROW))

    assert "Validate IP Configuration" in call(validated.url, "validate", "--list").out
    assert "Test-Cluster on 2026.03.01" in call(validated.url, "validate", "--history").out
    assert "one adapter only" in call(validated.url, "validate", "--show", "3").out
    assert validated.bodies("POST /validations") == []


def test_api_refusal_and_unwritable_report_are_one_line_errors(validated: FakeApi) -> None:
    nowhere = call(validated.url, "validate", "--report", "/no/such/folder/x.html")
    validated.respond("POST /validations", (422, error("unknown-test", "There is no test 'x'.")))
    unknown = call(validated.url, "validate", "--include", "x")

    assert nowhere.code == EXIT_USAGE
    assert "cannot write /no/such/folder/x.html" in nowhere.err
    assert (unknown.code, unknown.err) == (EXIT_USAGE, "hvlab: There is no test 'x'.\n")
