import os
import re
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
import typer

from cli.app import build
from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from tests.cli.fake_api import FakeApi, error, serving
from tests.cli.invocation import call
from tests.support.cli.commands import VM
from tests.support.cli.render_progress import attempt, live
from tests.support.cli.render_tables import RECORD

ENDED = {**RECORD, "ended_at": 5.0}


def test_status_json_is_the_api_response(api: FakeApi) -> None:
    api.respond("GET /status", (200, {"cluster": None, "available": []}))

    result = call(api.url, "status", "--json")

    assert (result.code, result.data) == (EXIT_OK, {"cluster": None, "available": []})


def test_refusal_is_a_one_line_error_with_exit_code_1(api: FakeApi) -> None:
    api.respond("GET /vms/nosuch", (404, error("unknown-vm", "There is no VM 'nosuch' [here].")))

    result = call(api.url, "vm", "show", "nosuch")

    assert (result.code, result.out) == (EXIT_FAILED, "")
    assert result.err == "hvlab: There is no VM 'nosuch' [here].\n"


def test_refusal_with_json_is_on_stdout(api: FakeApi) -> None:
    body = error("unknown-vm", "There is no VM 'nosuch'.")
    api.respond("GET /vms/nosuch", (404, body))

    result = call(api.url, "vm", "show", "nosuch", "--json")

    assert (result.code, result.data, result.err) == (EXIT_FAILED, body, "")


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["vm", "create", "a", "--memory", "much"], "invalid size 'much'"),
        (
            ["vm", "create", "a", "--memory", "1GiB", "--workload", "chess"],
            "unknown workload 'chess'",
        ),
        (["vm", "create", "a"], "Missing option '--memory'"),
        (["vm", "create", "a", "--memory", "1GiB", "--fill", "air"], "'air' is not one of"),
        (["fly"], "No such command 'fly'"),
        (["status", "--loud"], "No such option: --loud"),
    ],
)
def test_invalid_arguments_are_a_one_line_error_with_exit_code_2(
    api: FakeApi, args: list[str], fragment: str
) -> None:
    result = call(api.url, *args)

    assert result.code == EXIT_USAGE
    assert fragment in result.err
    assert result.err.count("\n") == 1
    assert api.asked == []


def test_usage_error_with_json_is_on_stdout(api: FakeApi) -> None:
    result = call(api.url, "vm", "create", "a", "--json")

    assert result.code == EXIT_USAGE
    assert result.data["error"]["code"] == "usage-error"


def test_api_validation_error_is_exit_code_2(api: FakeApi) -> None:
    api.respond("POST /vms", (422, error("bad-memory", "A VM cannot have 0 bytes of memory.")))

    assert call(api.url, "vm", "create", "a", "--memory", "0").code == EXIT_USAGE


def test_create_waits_until_the_vm_is_online(api: FakeApi) -> None:
    pending = {**VM, "state": "OnlinePending"}
    api.respond("POST /vms", (201, pending))
    api.respond("GET /vms/sql01", (200, pending), (200, pending), (200, VM))

    result = call(
        api.url,
        "vm",
        "create",
        "sql01",
        "--memory",
        "1GiB",
        "--node",
        "node1",
        "--fill",
        "files",
        "--workload",
        "hotspot:rate=50MB/s,set=64MiB",
        "--json",
    )

    assert (result.code, result.data, result.err) == (EXIT_OK, VM, "")
    assert api.bodies("POST /vms") == [
        {
            "name": "sql01",
            "memory": 2**30,
            "node": "node1",
            "workload": "hotspot:rate=50MB/s,set=64MiB",
            "fill": "files",
            "start": True,
        }
    ]


def test_create_off_neither_starts_nor_waits(api: FakeApi) -> None:
    api.respond("POST /vms", (201, {}))
    api.respond("GET /vms/sql01", (200, {**VM, "state": "Offline"}))

    assert call(api.url, "vm", "create", "sql01", "--memory", "1MiB", "--off").code == EXIT_OK
    assert api.bodies("POST /vms")[0]["start"] is False


@pytest.mark.parametrize("word", ["on", "Off"])
def test_vm_set_compatible_toggles_processor_compatibility(api: FakeApi, word: str) -> None:
    has = {"name": "Xeon 5500", "maker": "Intel", "family": 6, "model": 26, "features": ["nx"]}
    api.respond("PATCH /vms/sql01", (200, {**VM, "compatible": word == "on", "processor": has}))

    result = call(api.url, "vm", "set", "sql01", "--compatible", word)

    assert api.bodies("PATCH /vms/sql01") == [{"compatible": word == "on"}]
    assert "Intel Xeon 5500, family 6, model 26" in result.out
    assert call(api.url, "vm", "set", "sql01", "--compatible", "maybe").code == EXIT_USAGE


def test_a_vm_that_failed_to_start_is_exit_code_1(api: FakeApi) -> None:
    api.respond("POST /vms", (201, {}))
    api.respond("GET /vms/sql01", (200, {**VM, "state": "Failed"}))

    result = call(api.url, "vm", "create", "sql01", "--memory", "1MiB")

    assert result.code == EXIT_FAILED
    assert "hvlab: sql01 is Failed" in result.err


@pytest.mark.parametrize(
    ("word", "code", "state"), [("start", "vm-on", "Online"), ("stop", "vm-off", "Offline")]
)
def test_vm_start_and_stop_are_idempotent(api: FakeApi, word: str, code: str, state: str) -> None:
    api.respond(f"POST /vms/sql01/{word}", (409, error(code, "It is already.")))
    api.respond("GET /vms/sql01", (200, {**VM, "state": state}))

    result = call(api.url, "vm", word, "sql01")

    assert result.code == EXIT_OK
    assert "already" in result.out


def test_a_vm_that_is_busy_cannot_be_stopped(api: FakeApi) -> None:
    api.respond("POST /vms/sql01/stop", (409, error("vm-busy", "sql01 is in attempt 4.")))

    assert call(api.url, "vm", "stop", "sql01").code == EXIT_FAILED


def test_delete_prints_the_deleted_vm(api: FakeApi) -> None:
    api.respond("DELETE /vms/sql01", (200, {}))

    assert call(api.url, "vm", "delete", "sql01").out == "sql01 was deleted.\n"


def test_list_shows_every_vm(api: FakeApi) -> None:
    api.respond("GET /vms", (200, [VM, {**VM, "name": "web01"}]))

    result = call(api.url, "vm", "list")

    assert all(word in result.out for word in ("sql01", "web01", "1,024 MiB"))


def migrating(api: FakeApi, *seen: dict[str, Any]) -> None:
    api.respond("POST /vms/sql01/migrate", (202, {"attempt": 3}))
    api.respond("GET /attempts/3", *((200, row) for row in seen))


def test_migrate_is_followed_to_its_end_and_prints_the_record(api: FakeApi) -> None:
    going = attempt(attempt=3, live=live("S5", 100))
    migrating(api, going, {**ENDED, "ended_at": None, "live": live("S12")}, ENDED)

    result = call(api.url, "migrate", "sql01", "--to", "node2", "--verify", "full")

    assert result.code == EXIT_OK
    assert "byte-identical" in result.out
    assert "sql01 node1 -> node2: copying memory, round 0" in result.err
    body = {"to": "node2", "policy": "2008r2", "verify": "full"}
    assert api.bodies("POST /vms/sql01/migrate") == [body]


def test_migrate_json_prints_only_the_record(api: FakeApi) -> None:
    migrating(api, ENDED)

    result = call(api.url, "migrate", "sql01", "--to", "node2", "--json")

    assert (result.code, result.data, result.err) == (EXIT_OK, ENDED, "")


@pytest.mark.parametrize(
    "ending", [{"outcome": "failed"}, {"outcome": "cancelled"}, {"verified": False}]
)
def test_unsuccessful_migration_is_exit_code_1(api: FakeApi, ending: dict[str, Any]) -> None:
    migrating(api, {**ENDED, **ending})

    assert call(api.url, "migrate", "sql01", "--to", "node2").code == EXIT_FAILED


def test_refused_migration_json_has_the_record_and_the_error(api: FakeApi) -> None:
    refused = {**RECORD, "outcome": "refused", "rounds": []}
    body = {**error("node-busy", "Node node2 is busy: wait."), "record": refused}
    api.respond("POST /vms/sql01/migrate", (409, body))

    result = call(api.url, "migrate", "sql01", "--to", "node2", "--json")

    assert (result.code, result.data["outcome"]) == (EXIT_FAILED, "refused")
    assert result.data["error"] == body["error"]
    assert call(api.url, "migrate", "sql01").err == "hvlab: Node node2 is busy: wait.\n"


def test_migrate_waits_through_a_coordinator_outage(api: FakeApi) -> None:
    going = attempt(attempt=3, live=live("S5", 100))
    api.respond("POST /vms/sql01/migrate", (202, {"attempt": 3}))
    api.respond("GET /attempts/3", (200, going), *[(0, None)] * 5, (200, ENDED))

    assert call(api.url, "migrate", "sql01", "--to", "node2").code == EXIT_OK


@dataclass
class Impatient(FakeApi):
    """Sends Ctrl-C after the first poll of the attempt, which ends once cancelled."""

    outcome: str = "cancelled"

    async def answer(self, request: Any) -> Any:
        if request.path.endswith("/cancel"):
            self.respond("GET /attempts/3", (200, {**ENDED, "outcome": self.outcome}))
        elif request.path.endswith("/attempts/3") and not self.bodies("GET /attempts/3"):
            os.kill(os.getpid(), signal.SIGINT)
        return await super().answer(request)


@pytest.mark.live
def test_ctrl_c_cancels_the_migration_and_says_how_it_ended() -> None:
    with serving(Impatient()) as api:
        migrating(api, attempt(attempt=3, live=live("S5", 100)))
        api.respond("POST /attempts/3/cancel", (202, {}))

        result = call(api.url, "migrate", "sql01", "--to", "node2")

    assert result.code == EXIT_FAILED
    assert len(api.bodies("POST /attempts/3/cancel")) == 1
    assert "Migration 3 of sql01 from node1 to node2: cancelled" in result.out
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler


@pytest.mark.live
def test_a_cancel_that_comes_too_late_shows_how_it_ended() -> None:
    with serving(Impatient(outcome="completed")) as api:
        migrating(api, attempt(attempt=3, live=live("S12")))
        api.respond("POST /attempts/3/cancel", (409, error("attempt-decided", "It is committed.")))

        result = call(api.url, "migrate", "sql01", "--to", "node2")

    assert result.code == EXIT_OK
    assert "It is committed." in result.err


def node(draining: bool) -> dict[str, Any]:
    return {"name": "node1", "state": "Paused", "votes": 1, "vms": [], "draining": draining}


def test_drain_waits_until_the_node_is_empty(api: FakeApi) -> None:
    moved = attempt(attempt=8, outcome="completed", ended_at=2.0)
    api.respond("GET /vms", (200, [VM]), (200, [VM]), (200, [{**VM, "node": "node2"}]))
    api.respond("GET /nodes", (200, [node(True)]))
    api.respond("GET /attempts", (200, []), (200, [attempt(attempt=8)]), (200, [moved]))
    api.respond("POST /nodes/node1/pause", (202, {}))

    result = call(api.url, "drain", "node1")

    assert result.code == EXIT_OK
    assert result.out.startswith("node1 is drained: 1 VM moved.")
    assert api.bodies("POST /nodes/node1/pause") == [{"drain": True}]
    assert "sql01 node1 -> node2: completed" in result.err


def test_drain_counts_a_vm_that_arrived_after_it_began(api: FakeApi) -> None:
    late = attempt(attempt=8, vm="late", outcome="completed", ended_at=2.0)
    api.respond("GET /vms", (200, [VM]), (200, []))
    api.respond("GET /nodes", (200, [node(False)]))
    api.respond("GET /attempts", (200, []), (200, [late]))
    api.respond("POST /nodes/node1/pause", (202, {}))

    assert call(api.url, "drain", "node1", "--json").data["moved"] == ["sql01", "late"]


def test_drain_that_leaves_a_vm_on_the_node_is_exit_code_1(api: FakeApi) -> None:
    api.respond("GET /vms", (200, [VM]))
    api.respond("GET /nodes", (200, [node(True)]), (200, [node(False)]))
    api.respond("GET /attempts", (200, []))
    api.respond("POST /nodes/node1/pause", (202, {}))

    result = call(api.url, "drain", "node1", "--json")

    assert (result.code, result.data["left"], result.data["moved"]) == (EXIT_FAILED, ["sql01"], [])


def test_resume_sends_its_request(api: FakeApi) -> None:
    api.respond("POST /nodes/node1/resume", (202, {}))

    assert call(api.url, "resume", "node1").code == EXIT_OK


def families(command: Any, args: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Return the argument path of every command."""
    inner = getattr(command, "commands", {})
    if not inner:
        yield args
    for name, subcommand in inner.items():
        yield from families(subcommand, (*args, name))


COMMANDS = sorted(families(typer.main.get_command(build())))


def test_command_groups_are_registered() -> None:
    known = {words[0] for words in COMMANDS}

    assert {"quorum", "cluster", "node", "network", "group", "resource", "events"} <= known


@pytest.mark.parametrize("args", COMMANDS, ids=" ".join)
def test_every_command_has_help_with_an_example_and_a_json_option(
    args: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    assert call("http://127.0.0.1:1", *args, "--help").code == EXIT_OK

    help_text = capsys.readouterr().out
    assert f"hvlab {' '.join(args)}" in help_text.split("Examples:")[1]
    assert "--json" in help_text
    assert not re.findall(r"--[a-z-]*…", help_text), "the name of an option is cut off"


@pytest.mark.parametrize("args", [args for args in COMMANDS if args != ("events",)], ids=" ".join)
def test_every_command_gives_a_one_line_error_without_an_api(args: tuple[str, ...]) -> None:
    """The error is either a missing argument or the unreachable API."""
    result = call("http://127.0.0.1:1", *args)

    assert result.code in (EXIT_USAGE, EXIT_NO_API)
    assert result.err.startswith("hvlab: ")
    assert result.err.count("\n") == 1
