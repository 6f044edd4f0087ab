import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call
from tests.support.cli.commands_nodes import node
from tests.support.cli.render_quorum import quorum
from tests.support.cli.settled import answer_as_settled


def test_list_shows_state_and_memory(api: FakeApi) -> None:
    api.respond("GET /nodes", (200, [node(), node(name="node2", state="Down", stopped=True)]))

    result = call(api.url, "node", "list")

    assert result.code == EXIT_OK
    assert "Down, stopped" in result.out
    assert "2,048 MiB of 4,096 MiB" in result.out


def test_show_prints_lease_addresses_and_routes(api: FakeApi) -> None:
    api.respond("GET /nodes/node1", (200, node()))

    result = call(api.url, "node", "show", "node1")

    assert all(word in result.out for word in ("4.2 s", "127.1.0.1", "node2", "DOWN"))


def test_show_prints_cached_images_as_part_of_free_memory(api: FakeApi) -> None:
    api.respond("GET /nodes/node1", (200, node(memory_kept_bytes=2**30)))

    result = call(api.url, "node", "show", "node1")

    assert "2,048 MiB, including 1,024 MiB of cached" in result.out


@pytest.mark.parametrize(
    ("word", "state"), [("stop", "Down"), ("start", "Up"), ("start", "Paused")]
)
def test_stop_and_start_wait_for_the_state(api: FakeApi, word: str, state: str) -> None:
    api.respond(f"POST /nodes/node1/{word}", (202, {"node": "node1"}))
    rows = (node(state=reported, stopped=word == "stop") for reported in ("Joining", state))
    api.respond("GET /nodes/node1", *((200, row) for row in rows))
    answer_as_settled(api)

    result = call(api.url, "node", word, "node1")

    assert (result.code, result.out) == (EXIT_OK, f"node1: {state}.\n")


@pytest.mark.parametrize(
    ("word", "code", "state"),
    [("stop", "node-stopped", "Down"), ("start", "node-not-stopped", "Up")],
)
def test_stop_and_start_are_idempotent(api: FakeApi, word: str, code: str, state: str) -> None:
    api.respond(f"POST /nodes/node1/{word}", (409, error(code, "It is already.")))
    api.respond("GET /nodes/node1", (200, node(state=state, stopped=word == "stop")))
    answer_as_settled(api)

    assert call(api.url, "node", word, "node1").code == EXIT_OK


def test_start_of_a_stopped_node_that_has_died_fails_at_once(api: FakeApi) -> None:
    api.respond("POST /nodes/node1/start", (202, {"node": "node1"}))
    api.respond("GET /nodes/node1", (200, node(state="Down", connected=False)))

    result = call(api.url, "node", "start", "node1", "--json")

    assert result.code == 1
    assert "node-down" in result.out


def test_pause_and_resume_send_their_requests(api: FakeApi) -> None:
    api.respond("POST /nodes/node1/pause", (202, {"node": "node1"}))
    api.respond("POST /nodes/node1/resume", (202, {"node": "node1"}))

    assert call(api.url, "node", "pause", "node1").code == EXIT_OK
    assert call(api.url, "node", "resume", "node1").code == EXIT_OK
    assert api.bodies("POST /nodes/node1/pause") == [{"drain": False}]


def test_a_node_joins(api: FakeApi) -> None:
    api.respond("POST /nodes", (201, {}))
    api.respond("GET /nodes/node5", (200, node(name="node5")))
    answer_as_settled(api)
    without_lease = node(name="node5", lease_s=0.0)
    api.respond("GET /nodes", (200, [without_lease]), (200, [node(name="node5")]))

    assert call(api.url, "node", "join", "node5").out == "node5 has joined: Up.\n"
    assert len(api.bodies("GET /nodes")) == 2


@pytest.mark.parametrize("votes", [0, 1])
def test_weight_sets_the_nodes_vote(api: FakeApi, votes: int) -> None:
    api.respond("PATCH /nodes/node1", (200, quorum()))

    assert call(api.url, "node", "weight", "node1", str(votes)).code == EXIT_OK
    assert api.bodies("PATCH /nodes/node1") == [{"weight": votes}]


@pytest.mark.parametrize(
    ("args", "types"), [(["--yes"], None), (["--yes", "--json"], None), ([], "node3")]
)
def test_evict_proceeds_after_confirmation(
    api: FakeApi, args: list[str], types: str | None
) -> None:
    api.respond("DELETE /nodes/node3", (200, {"node": "node3"}))

    assert call(api.url, "node", "evict", "node3", *args, types=types).code == EXIT_OK


@pytest.mark.parametrize(
    ("args", "types", "fragment"),
    [
        ([], None, "Pass --yes to confirm"),
        (["--json"], "node3", "Pass --yes to confirm"),
        ([], "y", "nothing was done"),
        ([], "node1", "nothing was done"),
    ],
)
def test_evict_without_confirmation_sends_no_request(
    api: FakeApi, args: list[str], types: str | None, fragment: str
) -> None:
    result = call(api.url, "node", "evict", "node3", *args, types=types)

    assert result.code == EXIT_USAGE
    assert fragment in result.out + result.err
    assert api.asked == []


@pytest.mark.parametrize(
    ("args", "question", "code"),
    [
        (["evict", "node1", "--yes"], "DELETE /nodes/node1", "last-node"),
        (["evict", "node1", "--yes"], "DELETE /nodes/node1", "quorum-would-be-lost"),
        (["stop", "node1"], "POST /nodes/node1/stop", "quorum-would-be-lost"),
        (["weight", "node1", "0"], "PATCH /nodes/node1", "quorum-would-be-lost"),
        (["start", "ghost"], "POST /nodes/ghost/start", "unknown-node"),
        (["pause", "ghost"], "POST /nodes/ghost/pause", "unknown-node"),
        (["resume", "ghost"], "POST /nodes/ghost/resume", "unknown-node"),
        (["join", "ghost"], "POST /nodes", "unknown-node"),
        (["show", "ghost"], "GET /nodes/ghost", "unknown-node"),
    ],
)
def test_api_refusal_message_is_printed(
    api: FakeApi, args: list[str], question: str, code: str
) -> None:
    api.respond(
        question, (404 if code.startswith("unknown") else 409, error(code, "It may not be."))
    )

    result = call(api.url, "node", *args)

    assert (result.code, result.err) == (EXIT_FAILED, "hvlab: It may not be.\n")


@pytest.mark.parametrize(
    "args",
    [["weight", "node1", "2"], ["weight", "node1", "one"], ["weight", "node1"], ["evict", ".."]],
)
def test_invalid_arguments_send_no_request(api: FakeApi, args: list[str]) -> None:
    result = call(api.url, "node", *args, types="..")

    assert (result.code, result.err.count("\n")) == (EXIT_USAGE, 1)
    assert api.asked == []
