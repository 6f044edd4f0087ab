"""Status shows migrations and saved VMs, and errors are relative to the forecast."""

import io

from rich.console import Console

from cli.render import forecasts, tables
from coordinator.status.io import from_status
from coordinator.status.io.schemas import Status
from tests.coordinator.driver import formed


def test_status_lists_unfinished_migrations_and_saved_vms():
    snapshot = formed().core.snapshot()
    route = {"source": "a", "target": "b"}
    attempts = (
        {
            "attempt": 1,
            "vm": "old",
            **route,
            "state": "Closed",
            "outcome": "completed",
            "live": None,
        },
        {"attempt": 2, "vm": "web", **route, "state": "Copying", "outcome": None, "live": {}},
    )
    groups = [
        {"name": "web", "state": "Online", "owner": "a", "epoch": 1, "status_information": []},
        {"name": "sql", "state": "Offline", "owner": "a", "epoch": 1, "status_information": []},
    ]
    status = {**snapshot.status, "groups": groups}

    data = from_status.status(
        snapshot.with_parts(status=status, open_attempts=attempts, saved=("sql",))
    )

    assert [migration.attempt for migration in Status.model_validate(data).migrations] == [2]
    out = io.StringIO()
    Console(file=out, width=100).print(*tables.status(data))
    lines = [" ".join(line.split()) for line in out.getvalue().splitlines()]
    assert {"2 web a b Copying", "sql Offline (saved) a 1", "web Online a 1"} <= set(lines)


def test_drain_error_is_relative_to_the_forecast():
    predicted = {"total_s": {"likely": 0.254, "least": 0.2, "most": 0.3}}

    assert "+2189%" in forecasts.compare_duration(predicted, 5.815)
