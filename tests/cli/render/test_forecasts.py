"""`hvlab estimate`, and the forecast and result of a drain."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call
from tests.support.cli.render_tables import RECORD


def figure(likely: float, least: float, most: float) -> dict[str, float]:
    return {"likely": likely, "least": least, "most": most, "limit": most * 5}


FORECAST = {
    "policy": "2008r2",
    "rounds": figure(4, 3, 5),
    "wire_bytes": figure(280 * 2**20, 270 * 2**20, 300 * 2**20),
    "total_s": figure(2.5, 2.25, 3.0),
    "blackout_s": figure(0.05, 0.02, 0.11),
    "reason": "What is left is small enough.",
    "ends_by_itself": True,
}
ESTIMATE = {
    "vm": "sql01",
    "source": "node1",
    "target": "node2",
    "basis": "the last 2 migrations between node1 and node2",
    "wire_bytes_per_s": {"likely": 110 * 2**20, "least": 100 * 2**20, "most": 120 * 2**20},
    "zero_share": 0.25,
    "compressed_share": 0.5,
    "curve": [{"seconds": 0.1, "bytes": 2**22, "least_bytes": 2**21, "most_bytes": 2**23}],
    "cost_s": 0.01,
    "policies": [FORECAST],
}
DRAIN = {
    "node": "node1",
    "concurrent_migrations": 1,
    "order": ["sql01"],
    "vms": [{"vm": "sql01", "target": "node2", **FORECAST}],
    "stay": [{"vm": "web01", "reason": "It is local."}],
    "total_s": figure(2.5, 2.25, 3.0),
}
WHERE = "POST /vms/sql01/estimate"


def test_an_estimate_shows_the_curve_and_each_policy_with_its_bounds(api: FakeApi) -> None:
    api.respond(WHERE, (200, ESTIMATE))

    result = call(api.url, "estimate", "sql01", "--to", "node2")

    assert result.code == EXIT_OK
    for fragment in (
        "sql01 from node1 to node2",
        "115 MB/s (105 MB/s to 126 MB/s), based on the last 2 migrations",
        "Zero pages: 25 %.",
        "Compressed size: 50 %",
        "41.9 MB/s",
        "(3 to 5)",
        "(2.2 s to 3.0 s)",
        "(20.0 ms to 110 ms)",
        "2008r2: What is left is small enough.",
    ):
        assert fragment in result.out, fragment
    assert "Sampling the memory writes of sql01." in result.err
    assert api.bodies(WHERE) == [{"to": "node2"}]


def test_estimate_options_are_sent_in_bytes_and_seconds(api: FakeApi) -> None:
    api.respond(WHERE, (200, ESTIMATE))

    result = call(
        api.url,
        "estimate",
        "sql01",
        "--policy",
        "clark",
        "--rate",
        "118MB/s",
        "--downtime",
        "20ms",
        "--window",
        "10s",
        "--streams",
        "2",
        "--clear-dirty",
        "round",
        "--json",
    )

    assert (result.code, result.data, result.err) == (EXIT_OK, ESTIMATE, "")
    assert api.bodies(WHERE) == [
        {
            "policy": "clark",
            "rate": 118_000_000,
            "downtime": 0.02,
            "window": 10.0,
            "streams": 2,
            "clear_dirty": "round",
        }
    ]


@pytest.mark.parametrize(
    ("status", "code", "message"),
    [
        (404, "unknown-vm", "There is no VM 'sql01': name one that exists."),
        (409, "vm-off", "VM sql01 is Offline: nothing is written. Start it first."),
    ],
)
def test_api_refusal_is_a_one_line_error(
    api: FakeApi, status: int, code: str, message: str
) -> None:
    api.respond(WHERE, (status, error(code, message)))

    result = call(api.url, "estimate", "sql01")

    assert result.code == EXIT_FAILED
    assert result.err.endswith(f"hvlab: {message}\n")


@pytest.mark.parametrize(
    "args",
    [["--window", "soon"], ["--rate", "fast"], ["--clear-dirty", "never"], ["--streams", "99"]],
)
def test_invalid_arguments_send_no_request(api: FakeApi, args: list[str]) -> None:
    result = call(api.url, "estimate", "sql01", *args)

    assert (result.code, api.asked) == (EXIT_USAGE, [])


def test_the_estimate_of_a_drain_moves_nothing(api: FakeApi) -> None:
    api.respond("POST /nodes/node1/estimate", (200, DRAIN))

    result = call(api.url, "drain", "node1", "--estimate")

    assert result.code == EXIT_OK
    for fragment in ("Draining node1, 1 VM at a time", "web01 stays: It is local.", "Total: 2.5 s"):
        assert fragment in result.out
    assert [asked for asked, _ in api.asked] == ["POST /nodes/node1/estimate"]


def drained(api: FakeApi) -> None:
    vm: dict[str, Any] = {"name": "sql01", "state": "Online", "node": "node1"}
    api.respond("GET /vms", (200, [vm]), (200, [{**vm, "node": "node2"}]))
    api.respond("GET /attempts", (200, []))
    api.respond("POST /nodes/node1/pause", (202, {"node": "node1"}))
    api.respond("GET /nodes", (200, [{"name": "node1", "state": "Paused", "draining": False}]))


def test_drain_prints_its_forecast_and_the_actual_duration(api: FakeApi) -> None:
    drained(api)
    api.respond("POST /nodes/node1/estimate", (200, DRAIN))

    result = call(api.url, "drain", "node1", "--compare-forecast")

    assert result.code == EXIT_OK
    assert "Total: 2.5 s" in result.err
    assert "Predicted 2.5 s, took " in result.out
    assert "outside the range of 2.2 s to 3.0 s" in result.out


def test_drain_does_not_judge_its_forecast_unless_asked(api: FakeApi) -> None:
    drained(api)
    api.respond("POST /nodes/node1/estimate", (200, DRAIN))

    result = call(api.url, "drain", "node1")

    assert "node1 is drained" in result.out
    assert "Predicted" not in result.out


def test_drain_proceeds_if_the_forecast_fails(api: FakeApi) -> None:
    drained(api)
    api.respond("POST /nodes/node1/estimate", (503, error("not-sampled", "It did not answer.")))

    result = call(api.url, "drain", "node1", "--json")

    assert result.code == EXIT_OK
    assert (result.data["moved"], result.data["predicted"]) == (["sql01"], None)
    assert result.data["took_s"] >= 0


def test_migration_record_shows_the_prediction_only_when_asked(api: FakeApi) -> None:
    predicted = {"rounds": 4.0, "wire_bytes": 2**28, "total_s": 1.5, "blackout_s": 0.05}
    record = {
        **RECORD,
        "ended_at": 5.0,
        "predicted": predicted,
        "explained": {"message": "As predicted."},
    }
    api.respond("POST /vms/sql01/migrate", (202, {"attempt": 7}))
    api.respond("GET /attempts/7", (200, record))

    result = call(api.url, "migrate", "sql01", "--compare-forecast")

    assert "redicted" not in call(api.url, "migrate", "sql01").out
    assert call(api.url, "migrate", "sql01", "--json").data["predicted"] == predicted
    assert "Predicted: 1.5 s, 256 MiB in 4 rounds, blackout 50.0 ms. As predicted." in result.out
