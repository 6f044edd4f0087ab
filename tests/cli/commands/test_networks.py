from typing import Any

import pytest

from cli.commands.status import render
from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call

CSV: dict[str, Any] = {
    **{"name": "csv", "state": "Partitioned", "role": 1, "metric": 1000, "subnet": "127.3.0.0/16"},
    **{"auto_metric": True, "gateway": False, "csv": True, "links": None},
    "interfaces": [{"node": "node1", "address": "127.3.0.1", "state": "Unreachable"}],
}
ORDER: dict[str, Any] = {
    **{"order": [], "exclude": ["management"], "effective": ["migration", "csv"]},
    "warning": "Live migration and CSV share network csv.",
}


def test_list_and_show_print_role_metric_and_interfaces(api: FakeApi) -> None:
    api.respond("GET /networks", (200, [CSV]))
    api.respond("GET /networks/csv", (200, CSV))

    assert "1000 (automatic)" in call(api.url, "network", "list").out
    shown = call(api.url, "network", "show", "csv").out
    assert all(word in shown for word in ("Partitioned", "1 (cluster)", "127.3.0.1", "Unreachable"))


@pytest.mark.parametrize(
    ("args", "body"),
    [
        (["--metric", "900"], {"metric": 900}),
        (["--auto-metric"], {"auto_metric": True}),
        (["--role", "3"], {"role": 3}),
        (["--role", "0", "--metric", "5"], {"role": 0, "metric": 5}),
    ],
)
def test_set_sends_only_the_given_options(
    api: FakeApi, args: list[str], body: dict[str, Any]
) -> None:
    api.respond("PATCH /networks/csv", (200, CSV))

    assert call(api.url, "network", "set", "csv", *args).code == EXIT_OK
    assert api.bodies("PATCH /networks/csv") == [body]


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["csv"], "pass --role, --metric, --auto-metric or --rate"),
        (["csv", "--role", "2"], "invalid role 2: expected 0"),
        (["csv", "--role", "cluster"], "Invalid value for '--role'"),
        (["csv", "--metric", "5", "--auto-metric"], "mutually exclusive"),
    ],
)
def test_invalid_arguments_send_no_request(api: FakeApi, args: list[str], fragment: str) -> None:
    result = call(api.url, "network", "set", *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []


def test_order_without_names_shows_it_with_its_warning(api: FakeApi) -> None:
    api.respond("GET /migration-networks", (200, ORDER))

    result = call(api.url, "network", "order")

    assert "(default order): migration, csv." in result.out
    assert "Excluded: management." in result.out
    assert "Warning: Live migration and CSV share network csv." in result.out


@pytest.mark.parametrize(
    ("args", "body"),
    [
        (["migration", "csv"], {"order": ["migration", "csv"], "exclude": []}),
        (["migration", "--exclude", "csv"], {"order": ["migration"], "exclude": ["csv"]}),
        (["--exclude", "a", "--exclude", "b"], {"order": [], "exclude": ["a", "b"]}),
        (["--default"], {"order": [], "exclude": []}),
    ],
)
def test_order_sends_the_named_networks(
    api: FakeApi, args: list[str], body: dict[str, Any]
) -> None:
    api.respond("PUT /migration-networks", (200, ORDER))

    assert call(api.url, "network", "order", *args).code == EXIT_OK
    assert api.bodies("PUT /migration-networks") == [body]


def test_order_default_with_names_is_a_usage_error(api: FakeApi) -> None:
    assert call(api.url, "network", "order", "csv", "--default").code == EXIT_USAGE


@pytest.mark.parametrize(
    ("args", "question", "status", "exit_code"),
    [
        (["show", "ghost"], "GET /networks/ghost", 404, EXIT_FAILED),
        (["set", "ghost", "--metric", "1"], "PATCH /networks/ghost", 404, EXIT_FAILED),
        (["set", "csv", "--metric", "0"], "PATCH /networks/csv", 422, EXIT_USAGE),
        (["set", "csv", "--role", "0"], "PATCH /networks/csv", 409, EXIT_FAILED),
        (["order", "ghost"], "PUT /migration-networks", 404, EXIT_FAILED),
    ],
)
def test_api_refusal_message_is_printed(
    api: FakeApi, args: list[str], question: str, status: int, exit_code: int
) -> None:
    api.respond(question, (status, error("some-code", "It may not be: choose another.")))

    result = call(api.url, "network", *args)

    assert (result.code, result.err) == (exit_code, "hvlab: It may not be: choose another.\n")


def test_show_prints_links_and_classes_and_says_that_counters_are_unknown(api: FakeApi) -> None:
    links = {
        "default": {"rate_bytes_per_s": 125_000_000, "delay_s": 0.002, "loss": 0.01},
        "nics": [{"node": "node1", "link": {"rate_bytes_per_s": 12_500_000}}],
        "wans": [{"site": "east", "nodes": ["node1"], "link": {"delay_s": 0.02}}],
        "classes": [{"name": "heartbeat", "priority": 7, "minimum_bytes_per_s": 250_000}],
    }
    api.respond("GET /networks/csv", (200, CSV | {"links": links}))

    shown = " ".join(call(api.url, "network", "show", "csv").out.split())

    assert "1Gbit/s, delay 2 ms, loss 1%" in shown
    assert "Unreachable 100Mbit/s" in shown
    assert "east no rate limit, delay 20 ms" in shown
    assert "heartbeat 7 2Mbit/s none" in shown
    assert "Bytes and drops are unknown" in shown


def test_list_prints_the_rate(api: FakeApi) -> None:
    api.respond("GET /networks", (200, [CSV | {"rate_bytes_per_s": 125_000_000}]))

    assert "1Gbit/s" in call(api.url, "network", "list").out


def test_status_names_failed_interfaces() -> None:
    network = CSV | {"failed_interfaces": {"node3": "Failed"}}

    assert "INTERFACE FAILED on network csv: node3" in render({"networks": [network]})
