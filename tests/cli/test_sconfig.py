"""The `hvlab sconfig` menu, driven by piped input."""

import io
import os
import signal
import sys
from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK, EXIT_USAGE
from cli.sconfig import UNSUPPORTED, explain_unsupported, menu
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import CliResult, call

WHERE = "/nodes/node1/installation"


def installation(**fields: Any) -> dict[str, Any]:
    ways = {"MMC": True, "PowerShell": False, "Server Manager": False}
    row = {"node": "node1", "member": False, "edition": "Hyper-V Server"}
    row |= {"failover_clustering": False, "remote_management": ways}
    row |= {"addresses": {"lan": "10.0.1.1"}, "services": {"heartbeats": "UDP 3343"}}
    return {**row, **fields}


def typed(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch, answers: str, *args: str, **fields: Any
) -> CliResult:
    """`printf ANSWERS | hvlab sconfig node1`, of a node that is set up with these `fields`."""
    api.respond(f"GET {WHERE}", (200, installation(**fields)))
    monkeypatch.setattr(sys, "stdin", io.StringIO(answers))
    return call(api.url, "sconfig", "node1", *args)


def test_feature_is_installed_after_confirmation(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.respond(f"PATCH {WHERE}", (200, installation(failover_clustering=True)))

    result = typed(api, monkeypatch, "11\ny\n15\n")

    assert result.code == EXIT_OK
    assert api.bodies(f"PATCH {WHERE}") == [{"failover_clustering": True}]
    assert "is not installed. Install it? (Y)es or (N)o: y\n" in result.out
    assert "The Failover Clustering feature is installed on node1.\n" in result.out
    assert result.out.count("11) Failover Clustering Feature") == 2


def test_declining_changes_nothing(api: FakeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    result = typed(api, monkeypatch, "11\nn\n4\n2\n\n5\n12\n")

    assert result.code == EXIT_OK
    assert [question for question, _ in api.asked if not question.startswith("GET")] == []


def test_remote_management_is_enabled_in_the_submenu(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    on = {"MMC": True, "PowerShell": True, "Server Manager": False}
    api.respond(f"PATCH {WHERE}", (200, installation(remote_management=on)))

    result = typed(api, monkeypatch, "4\n2\ny\n4\n5\n15\n")

    assert api.bodies(f"PATCH {WHERE}") == [{"remote_management": {"PowerShell": True}}]
    assert "PowerShell is now on.\n" in result.out
    assert "heartbeats      UDP 3343" in result.out


def test_refusal_is_printed_and_sets_the_exit_code(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.respond(f"PATCH {WHERE}", (409, error("node-in-cluster", "Evict it first.")))

    result = typed(api, monkeypatch, "11\ny\n15\n", failover_clustering=True)

    assert result.code == EXIT_FAILED
    assert "Evict it first.\n" in result.out
    assert api.bodies(f"PATCH {WHERE}") == [{"failover_clustering": False}]


def test_every_entry_does_something_or_says_why_not(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    further = {4: "5\n", 11: "n\n"}
    numbers = [*range(1, 12), 13, 14, 12]

    result = typed(
        api, monkeypatch, "".join(f"{choice}\n{further.get(choice, '')}" for choice in numbers)
    )

    first, *answers = result.out.split("Enter number to select an option: ")
    of_main_menu = [choice for choice in answers if not choice.startswith("5\n=")]
    assert result.code == EXIT_OK
    assert len(of_main_menu) == len(numbers)
    for number, answer in zip(numbers, of_main_menu, strict=True):
        what = answer.removeprefix(f"{number}\n").partition("=====")[0].strip()
        assert f"{number:>2}) " in first
        if number in UNSUPPORTED:
            assert what == explain_unsupported(number, "node1")
        assert bool(what) is (number != 12)


def test_invalid_menu_choice_is_reported(api: FakeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    wrong = ("16", "0", "x", "-1", "²", "007", "9" * 5000)

    result = typed(api, monkeypatch, "\n".join(wrong))

    assert result.out.count(": choose 1 to 15.") == len(wrong)
    assert result.code == EXIT_USAGE


def test_json_prints_the_installation_without_a_menu(
    api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert typed(api, monkeypatch, "11\ny\n", "--json").data == installation()


def test_unknown_node_is_an_error(api: FakeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    api.respond("GET /nodes/node9/installation", (404, error("unknown-node", "No such node.")))

    result = call(api.url, "sconfig", "node9")

    assert (result.code, result.err) == (EXIT_FAILED, "hvlab: No such node.\n")


def test_ctrl_c_at_the_prompt_exits_cleanly(api: FakeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    class Pressed(io.StringIO):
        def readline(self, size: int | None = -1) -> str:
            os.kill(os.getpid(), signal.SIGINT)
            return "11\n"

    api.respond(f"GET {WHERE}", (200, installation()))
    monkeypatch.setattr(sys, "stdin", Pressed())

    assert call(api.url, "sconfig", "node1").code == EXIT_OK
    assert [question for question, _ in api.asked] == [f"GET {WHERE}"]


def test_server_core_has_another_title() -> None:
    assert "Server Configuration (Enterprise Core 2008 R2)" in menu(
        installation(edition="Enterprise Core")
    )
