import json
from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi
from tests.cli.invocation import call


def happened(index: int) -> dict[str, Any]:
    return {
        "at": 1700000000.0 + index,
        "id": 1201,
        "level": "info",
        "node": "node1",
        "group": "sql01",
        "text": f"number {index}",
        "index": index,
    }


def test_events_are_read_page_after_page_one_object_a_line(api: FakeApi) -> None:
    api.respond("GET /log", (200, [happened(1), happened(2)]), (200, [happened(3)]), (200, []))

    result = call(api.url, "events", "--json")

    assert [json.loads(line)["index"] for line in result.out.splitlines()] == [1, 2, 3]
    assert [query["after"] for query in api.bodies("GET /log")] == ["0", "2", "3"]


def test_follow_resumes_after_a_gap_and_a_broken_stream(api: FakeApi) -> None:
    api.respond("GET /log", (200, [happened(1)]), (200, []))
    api.streams = [
        b"id: 2\nevent: event\ndata: %s\n\nevent: state\ndata: {}\n\n"
        % json.dumps(happened(2)).encode(),
        b"id: 3\nevent: event\ndata: %s\n\nevent: gap\ndata: {}\n\n"
        % json.dumps(happened(3)).encode(),
    ]

    result = call(api.url, "events", "--follow", "--json")

    assert result.code == EXIT_FAILED  # the streams are used up: there are no events here any more
    lines = [json.loads(line) for line in result.out.splitlines() if "error" not in line]
    assert [line["index"] for line in lines] == [1, 2, 3]
    asked = [query["after"] for question, query in api.asked if question == "GET /events"]
    assert asked[:3] == ["1", "2", "3"]


def test_following_warns_and_resumes_at_the_end_of_a_shorter_log(api: FakeApi) -> None:
    api.respond("GET /log", (200, [happened(9)]), (200, []))
    api.streams = [b'event: gap\ndata: {"after": 2}\n\n']

    result = call(api.url, "events", "--follow")

    assert "shorter than before" in result.err
    asked = [query["after"] for question, query in api.asked if question == "GET /events"]
    assert asked[:2] == ["9", "2"]


def test_filter_options_become_query_parameters(api: FakeApi) -> None:
    api.respond("GET /log", (200, [happened(1)]), (200, []))
    args = ("--since", "2023-11-14T00:00:00+00:00", "--until", "0s", "--level", "warning")

    result = call(
        api.url,
        "events",
        *args,
        "--node",
        "node1",
        "--id",
        "1135",
        "--id",
        "1177",
        "--group",
        "sql01",
    )

    assert result.code == EXIT_OK
    asked = api.bodies("GET /log")[0]
    assert float(asked.pop("since")) == 1699920000.0
    assert float(asked.pop("until")) > 1699920000.0
    assert asked == {
        **{"after": "0", "limit": "500", "level": "warning", "node": "node1"},
        **{"id": "1135,1177", "group": "sql01"},
    }


def test_follow_applies_the_same_filters(api: FakeApi) -> None:
    api.respond("GET /log", (200, []))
    other = {**happened(2), "node": "node2"}
    rows = [other, {**happened(3), "level": "error"}, {**happened(4), "id": 7}, happened(5)]
    api.streams = [
        b"".join(
            b"id: %d\nevent: event\ndata: %s\n\n" % (row["index"], json.dumps(row).encode())
            for row in rows
        )
    ]

    result = call(
        api.url,
        "events",
        "--follow",
        "--json",
        "--node",
        "node1",
        "--level",
        "error",
        "--id",
        "1201",
    )

    lines = [json.loads(line) for line in result.out.splitlines() if 'error": {' not in line]
    assert [line["index"] for line in lines] == [3]


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (
            ["--since", "yesterday"],
            "invalid time 'yesterday': expected an age such as 30s, 10m, 2h or 1d",
        ),
        (["--until", "25:00"], "invalid time"),
        (["--level", "loud"], "invalid level 'loud': expected one of info, warning"),
        (["--id", "quorum"], "Invalid value for '--id'"),
    ],
)
def test_invalid_filter_is_a_usage_error(api: FakeApi, args: list[str], fragment: str) -> None:
    result = call(api.url, "events", *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []
