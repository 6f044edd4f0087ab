from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call


def prop(name: str, value: Any, **fields: Any) -> dict[str, Any]:
    return {
        **{"name": name, "value": value, "default": value, "least": 250, "most": 2000},
        **{"unit": "ms", "writable": True, "meaning": "between two heartbeats"},
        **fields,
    }


DELAY = prop("SameSubnetDelay", 1000)
THRESHOLD = prop("SameSubnetThreshold", 5, least=3, most=120, unit="")
FORCED = prop("FixQuorum", 0, least=None, most=None, unit="", writable=False)
STATUS = {
    **{"cluster": "demo", "cluster_id": "abc", "leader": "c1", "term": 4},
    "quorum": {
        **{"mode": "NodeMajority", "votes": 3, "present": 3, "needed": 2, "has_quorum": True},
        **{"forced": False, "may_fail": 1, "witness": None},
    },
}


def test_show_lists_every_property_with_its_range(api: FakeApi) -> None:
    api.respond("GET /status/summary", (200, STATUS | {"vms": {}, "nodes": []}))
    api.respond("GET /status", (200, STATUS))
    api.respond("GET /cluster/properties", (200, [DELAY, THRESHOLD, FORCED]))

    result = call(api.url, "cluster", "show")

    assert result.code == EXIT_OK
    assert all(
        fragment in result.out for fragment in ("Cluster demo", "250-2000 ms", "3-120", "read-only")
    )


def test_show_json_maps_property_names_to_values(api: FakeApi) -> None:
    api.respond("GET /status/summary", (200, STATUS | {"vms": {}, "nodes": []}))
    api.respond("GET /status", (200, STATUS))
    api.respond("GET /cluster/properties", (200, [DELAY, THRESHOLD]))

    assert call(api.url, "cluster", "show", "--json").data == {
        **{"cluster": "demo", "cluster_id": "abc", "leader": "c1", "term": 4},
        "properties": {"SameSubnetDelay": 1000, "SameSubnetThreshold": 5},
    }


def test_get_is_case_insensitive(api: FakeApi) -> None:
    api.respond("GET /cluster/properties", (200, [DELAY, THRESHOLD]))

    result = call(api.url, "cluster", "get", "samesubnetdelay", "SameSubnetThreshold")

    assert (result.code, result.out) == (EXIT_OK, "SameSubnetDelay=1000\nSameSubnetThreshold=5\n")


def test_get_of_an_unknown_property_is_a_usage_error(api: FakeApi) -> None:
    api.respond("GET /cluster/properties", (200, [DELAY]))

    result = call(api.url, "cluster", "get", "Delay")

    assert result.code == EXIT_USAGE
    assert "unknown property 'Delay'" in result.err


def test_set_sends_all_properties_in_one_request(api: FakeApi) -> None:
    changed = [{**DELAY, "value": 500}, {**THRESHOLD, "value": 10}, FORCED]
    api.respond("PATCH /cluster/properties", (200, changed))

    result = call(api.url, "cluster", "set", "SameSubnetDelay=500", "samesubnetthreshold=10")

    assert (result.code, result.out) == (EXIT_OK, "SameSubnetDelay=500\nSameSubnetThreshold=10\n")
    assert api.bodies("PATCH /cluster/properties") == [
        {"SameSubnetDelay": 500, "samesubnetthreshold": 10}
    ]


@pytest.mark.parametrize(
    ("args", "expected_text"),
    [
        (["SameSubnetDelay"], "invalid setting 'SameSubnetDelay': expected NAME=VALUE"),
        (["=5"], "invalid setting"),
        (["A=1", "A=2"], "A is set twice"),
        ([], "Missing argument 'NAME=VALUE...'"),
    ],
)
def test_invalid_assignments_are_usage_errors(
    api: FakeApi, args: list[str], expected_text: str
) -> None:
    result = call(api.url, "cluster", "set", *args)

    assert result.code == EXIT_USAGE
    assert expected_text in result.err
    assert api.asked == []


@pytest.mark.parametrize(
    ("status", "code", "exit_code"),
    [
        (422, "out-of-range", EXIT_USAGE),
        (404, "unknown-property", EXIT_FAILED),
        (409, "read-only", EXIT_FAILED),
    ],
)
def test_api_refusal_is_a_one_line_error(
    api: FakeApi, status: int, code: str, exit_code: int
) -> None:
    api.respond("PATCH /cluster/properties", (status, error(code, "It is 250 to 2000.")))

    result = call(api.url, "cluster", "set", "SameSubnetDelay=1")

    assert (result.code, result.err) == (exit_code, "hvlab: It is 250 to 2000.\n")
