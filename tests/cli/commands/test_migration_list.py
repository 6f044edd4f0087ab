import time

from cli.errors import EXIT_FAILED
from tests.cli.fake_api import error
from tests.cli.invocation import call

DONE = {
    **{"attempt": 1, "vm": "sql01", "source": "node1", "target": "node2", "state": "Closed"},
    **{
        "outcome": "completed",
        "reason": "",
        "memory_lost": "",
        "total_s": 1.5,
        "blackout_s": 0.004,
    },
}
FAILED = {**DONE, "attempt": 2, "outcome": "failed", "reason": "[b]node2[/b] left."}
RUNNING = {**DONE, "attempt": 3, "outcome": None, "total_s": None, "blackout_s": None}
QUEUED = {**RUNNING, "attempt": 4, "state": "Queued", "target": None}


def test_list_shows_every_stage_and_the_reason_of_a_failure(api):
    rows = [{**row, "asked_at": time.time() - 7300} for row in (QUEUED, RUNNING, FAILED, DONE)]
    api.respond("GET /attempts", (200, rows))

    out = call(api.url, "migrations").out

    cells = [line.split() for line in out.splitlines() if "sql01" in line]
    assert [row[4] for row in cells] == ["queued", "running", "failed", "completed"]
    assert {row[5] for row in cells} == {"2h"}
    assert "Migration 2: [b]node2[/b] left." in out
    assert "--limit" not in out
    assert "--limit" in call(api.url, "migrations", "--limit", "4").out
    assert call(api.url, "migrations", "sql01", "--json").data == rows
    assert api.bodies("GET /attempts")[-1] == {"vm": "sql01", "limit": "20"}


def test_unknown_vm_is_an_error_and_not_an_empty_list(api):
    api.respond("GET /attempts", (200, []))
    api.respond("GET /vms/sql01", (200, {}))
    api.respond("GET /vms/sql1", (404, error("unknown-vm", "There is no VM 'sql1'.")))

    assert call(api.url, "migrations", "sql01", "--json").data == []
    assert call(api.url, "migrations", "sql1").code == EXIT_FAILED
