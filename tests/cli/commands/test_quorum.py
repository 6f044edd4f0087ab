from typing import Any

import pytest

from cli.confirmation import QUORUM_PHRASE
from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call
from tests.support.cli.render_quorum import quorum

DISK = {"kind": "Disk", "path": "/srv/w"}


def test_show_lists_voters_and_tolerated_failures(api: FakeApi) -> None:
    api.respond("GET /quorum", (200, quorum()))

    result = call(api.url, "quorum", "show")

    assert result.code == EXIT_OK
    assert "node2" in result.out
    assert "It can lose 1 more vote." in result.out


def test_show_json_is_the_api_response(api: FakeApi) -> None:
    api.respond("GET /quorum", (200, quorum()))

    assert call(api.url, "quorum", "show", "--json").data == quorum()


@pytest.mark.parametrize(
    ("args", "body"),
    [
        (["NodeMajority"], {"mode": "NodeMajority"}),
        (["nodemajority"], {"mode": "NodeMajority"}),
        (
            ["NodeAndDiskMajority", "--witness", "/srv/w"],
            {"mode": "NodeAndDiskMajority", "witness": DISK},
        ),
        (
            ["NodeAndFileShareMajority", "--witness", "/srv/w", "--witness-name", "share1"],
            {
                "mode": "NodeAndFileShareMajority",
                "witness": {"kind": "FileShare", "path": "/srv/w", "name": "share1"},
            },
        ),
        (["DiskOnly", "--witness", "/srv/w"], {"mode": "DiskOnly", "witness": DISK}),
    ],
)
def test_set_sends_the_mode_and_its_witness_kind(
    api: FakeApi, args: list[str], body: dict[str, Any]
) -> None:
    api.respond("PUT /quorum", (200, quorum()))

    assert call(api.url, "quorum", "set", *args).code == EXIT_OK
    assert api.bodies("PUT /quorum") == [body]


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["NodeAndDiskMajority"], "NodeAndDiskMajority needs a witness: pass --witness PATH"),
        (
            ["NodeAndFileShareMajority"],
            "needs a witness: pass --witness PATH, the folder of a file share",
        ),
        (["DiskOnly"], "DiskOnly needs a witness"),
        (["DiskOnly", "--witness", ""], "DiskOnly needs a witness"),
        (["NodeMajority", "--witness", "/srv/w"], "NodeMajority takes no witness: omit"),
        (["NodeMajority", "--witness-name", "w"], "NodeMajority takes no witness: omit"),
        (["DiskOnly", "--cloud-account", "abc"], "needs the mode NodeAndFileShareMajority"),
        (["NodeAndFileShareMajority", "--cloud-endpoint", "a.b"], "named by --cloud-account"),
        (["Majority"], "'Majority' is not one of"),
        ([], "Missing argument 'MODE'"),
    ],
)
def test_mode_without_its_witness_is_a_usage_error(
    api: FakeApi, args: list[str], fragment: str
) -> None:
    result = call(api.url, "quorum", "set", *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert result.err.count("\n") == 1
    assert api.asked == []


@pytest.mark.parametrize(
    ("status", "code", "message", "exit_code"),
    [
        (
            422,
            "bad-witness",
            "The witness lies on node node1: choose a folder outside.",
            EXIT_USAGE,
        ),
        (
            422,
            "bad-witness",
            "The witness lies on a cluster shared volume: choose a disk.",
            EXIT_USAGE,
        ),
        (
            409,
            "quorum-would-be-lost",
            "This would lose quorum (5954): start nodes first.",
            EXIT_FAILED,
        ),
        (409, "view-pending", "Another change does not hold yet: wait.", EXIT_FAILED),
    ],
)
def test_api_refusal_message_is_printed(
    api: FakeApi, status: int, code: str, message: str, exit_code: int
) -> None:
    api.respond("PUT /quorum", (status, error(code, message)))

    result = call(api.url, "quorum", "set", "DiskOnly", "--witness", "/x")

    assert (result.code, result.err) == (exit_code, f"hvlab: {message}\n")


@pytest.mark.parametrize(
    "args",
    [
        ["--confirm", QUORUM_PHRASE],
        ["--confirm", " No other  node runs. "],
        ["--confirm", QUORUM_PHRASE, "--json"],
    ],
)
def test_force_proceeds_with_the_confirmation_option(api: FakeApi, args: list[str]) -> None:
    api.respond("POST /quorum/force", (200, quorum(forced=True)))

    assert call(api.url, "quorum", "force", "node1", "node2", *args).code == EXIT_OK
    assert api.bodies("POST /quorum/force") == [{"nodes": ["node1", "node2"], "confirm": True}]


def test_force_prompts_for_confirmation(api: FakeApi) -> None:
    api.respond("POST /quorum/force", (200, quorum(forced=True)))

    result = call(api.url, "quorum", "force", "node1", types=QUORUM_PHRASE)

    assert result.code == EXIT_OK
    assert "FORCED" in result.out


@pytest.mark.parametrize(
    ("args", "types", "fragment"),
    [
        ([], None, f'pass --confirm "{QUORUM_PHRASE}" if that is true'),
        ([], "yes", "nothing was done: expected the confirmation"),
        (["--confirm", "I think so"], QUORUM_PHRASE, "nothing was done: expected the confirmation"),
        (["--confirm", "yes"], QUORUM_PHRASE, "nothing was done: expected the confirmation"),
        (["--confirm", ""], QUORUM_PHRASE, "nothing was done: expected the confirmation"),
    ],
)
def test_force_without_confirmation_sends_no_request(
    api: FakeApi, args: list[str], types: str | None, fragment: str
) -> None:
    result = call(api.url, "quorum", "force", "node1", *args, types=types)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert api.asked == []


def test_force_with_json_never_prompts(api: FakeApi) -> None:
    result = call(api.url, "quorum", "force", "node1", "--json", types=QUORUM_PHRASE)

    assert (result.code, result.data["error"]["code"]) == (EXIT_USAGE, "usage-error")
    assert api.asked == []
