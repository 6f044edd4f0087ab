"""HTTP API for cluster validation, against a real core with a scripted agent."""

from typing import Any

from coordinator.validation.io import schemas as validation
from coordinator.validation.report import render_report
from protocol.messages import FromAgent, Measure
from protocol.names import NodeName
from tests.coordinator.io.scripted import Bench, ScriptedAgent, check_shape, coordinator
from tests.coordinator.validation.fake_nodes import Disks, measured


def respond(message: Any) -> list[FromAgent]:
    return [measured(message, NodeName("node1"), DISKS)] if isinstance(message, Measure) else []


DISKS = Disks()


async def validated(bench: Bench, body: dict[str, Any]) -> dict[str, Any]:
    """Run a validation and return its completed record."""
    await bench.form(ScriptedAgent("node1", storage=respond))
    status, begun = await bench.call("POST", "/validations", json=body)
    assert status == 202, begun
    where = f"/validations/{begun['validation']}"
    await bench.until(where, state="Completed")
    _, row = await bench.call("GET", where)
    return dict(row)


async def test_validation_responses_match_schema() -> None:
    async with coordinator() as bench:
        row = await validated(bench, {"report": "before <we> start"})

        check_shape(validation.Validation, row)
        _, listed = await bench.call("GET", "/validations")
        check_shape(validation.ValidationShort, listed[0])
        _, report = await bench.call("GET", "/validations/1/report")
        check_shape(validation.Report, report)
        assert report["report"] == "before <we> start"
        assert "<title>before &lt;we&gt; start</title>" in report["html"]
        assert all(test["name"] in report["html"] for test in row["tests"])


async def test_invalid_validation_request_is_refused() -> None:
    async with coordinator() as bench:
        await validated(bench, {"include": ["Inventory"]})

        for method, path, body, status, wrong in (
            ("GET", "/validations/9", None, 404, "no validation '9'"),
            ("GET", "/validations/x/report", None, 404, "no validation 'x'"),
            ("POST", "/validations/1/cancel", None, 409, "Validation 1 is not running"),
            ("POST", "/validations", {"include": ["Netwrok"]}, 422, "did you mean 'Network'?"),
            ("POST", "/validations", {"nodes": "node1"}, 422, "Invalid field 'nodes'"),
        ):
            got, reply = await bench.call(method, path, json=body)
            assert got == status, reply
            assert wrong in reply["error"]["message"]


def test_html_report_escapes_text_from_nodes() -> None:
    line = {"result": "Warning", "text": "<script>alert(1)</script>"}
    table = {"title": "T", "columns": ["<i>"], "rows": [["</table>"]]}
    test = {
        **{"name": "N", "category": "Network", "description": "D", "result": "Warning"},
        **{"begun_at": 1.0, "ended_at": 2.0, "lines": [line], "tables": [table]},
    }
    row = {
        **{"report": "R", "nodes": ["<b>"], "begun_at": 1.0, "ended_at": 2.0, "tests": [test]},
        **{"result": "ClusterApproved", "message": "S"},
        "categories": [{"category": "Network", "result": "Warning"}],
    }

    html = render_report(row)

    assert "1970-01-01 00:00:01 UTC" in html
    assert not any(tag in html for tag in ("<script>", "<b>", "<i>", "</table></td>"))
