"""The request that `hvlab migrate` sends for its options, and the queued status line."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from cli.render.progress import status_line
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call

ASKED = "POST /vms/sql01/migrate"


@pytest.mark.parametrize(
    ("args", "body"),
    [
        (["--streams", "2", "--stripe"], {"streams": 2, "stripe": True}),
        (["--compress", "zstd", "--level", "9"], {"compress": "zstd", "level": 9}),
        (["--delta", "64MiB", "--reuse"], {"delta": 64 << 20, "reuse": True}),
        (["--no-checksum", "--clear-dirty", "peek"], {"checksum": False, "clear_dirty": "peek"}),
        (["--encrypt"], {"encrypt": True}),
        (["--rate", "118MB/s", "--downtime", "20ms"], {"rate": 118_000_000, "downtime": 0.02}),
        (["--queue"], {"priority": "medium"}),
        (["--queue", "--priority", "high"], {"priority": "high"}),
    ],
)
def test_request_contains_only_given_options_and_defaults(
    api: FakeApi, args: list[str], body: dict[str, Any]
) -> None:
    api.respond(ASKED, (409, error("node-busy", "Node node2 is busy.")))

    assert call(api.url, "migrate", "sql01", *args).code == EXIT_FAILED

    assert api.bodies(ASKED) == [{"policy": "2008r2", "verify": "off", **body}]


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["--streams", "17"], "--streams"),
        (["--compress", "gzip"], "--compress"),
        (["--rate", "fast"], "such as 50MB/s"),
        (["--delta", "much"], "such as 1GiB"),
        (["--downtime", "20"], "such as 20ms"),
        (["--priority", "highest"], "--priority"),
    ],
)
def test_invalid_arguments_send_no_request(api: FakeApi, args: list[str], fragment: str) -> None:
    result = call(api.url, "migrate", "sql01", *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []


def test_queued_migration_shows_its_reason() -> None:
    waits = {"state": "Queued", "live": None, "outcome": None, "reason": "Node b is busy: wait."}

    assert status_line(waits) == "queued: Node b is busy: wait"


@pytest.mark.parametrize(("word", "rate"), [("118MB/s", 118_000_000), ("0", 0)])
def test_node_rate_sets_or_clears_the_migration_limit(api: FakeApi, word: str, rate: int) -> None:
    row = {"name": "node1", "state": "Up", "votes": 1, "migration_rate_bytes_per_s": rate}
    api.respond("PUT /nodes/node1/migration-rate", (200, row))

    result = call(api.url, "node", "rate", "node1", word)

    assert result.code == EXIT_OK
    assert api.bodies("PUT /nodes/node1/migration-rate") == [{"rate": rate}]
    assert ("at most 118MB/s" if rate else "no limit") in result.out
    assert call(api.url, "node", "rate", "node1", "fast").code == EXIT_USAGE


def test_network_set_rate_limits_migrations(api: FakeApi) -> None:
    row = {
        **{"name": "csv", "state": "Up", "role": 1, "metric": 1000, "subnet": "10.0.0.0/24"},
        "migration_rate_bytes_per_s": 10**7,
        "links": None,
    }
    api.respond("PATCH /networks/csv", (200, row))

    result = call(api.url, "network", "set", "csv", "--rate", "10MB/s")

    assert result.code == EXIT_OK
    assert "at most 10MB/s" in result.out
    assert api.bodies("PATCH /networks/csv") == [{"migration_rate": 10**7}]


@pytest.mark.parametrize(
    ("flags", "field", "value"),
    [
        (["--reuse"], "reuse", True),
        (["--no-reuse"], "reuse", False),
        (["--clear-dirty", "sent"], "clear_dirty", "sent"),
    ],
)
def test_both_spellings_of_a_flag_set_the_same_field(api, flags, field, value):
    api.respond(
        "POST /vms/sql01/migrate", (409, {"error": {"code": "node-busy", "message": "Busy."}})
    )

    call(api.url, "migrate", "sql01", *flags)

    assert api.bodies("POST /vms/sql01/migrate")[0][field] == value
