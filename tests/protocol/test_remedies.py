"""A remedy survives its JSON, and each interface can render it."""

import re
import shlex
from pathlib import Path

import pytest
import typer

from lab.__main__ import program
from protocol.remedies import (
    COMMANDS,
    Action,
    Remedy,
    as_python,
    as_shell,
    read_remedies,
    remedy_fields,
    with_remedies,
)

DISCARD = Remedy((Action.DISCARD_STATE,), "my db", "node1")
RESTART = Remedy((Action.START_VM, Action.SHUT_DOWN_VM), "my db", "node1")
WITHOUT_TARGET = {Action.START_CLUSTER, Action.USE_RELAY, Action.USE_NETNS}


def test_remedy_that_loses_data_comes_last():
    assert read_remedies(remedy_fields([DISCARD, RESTART])) == (RESTART, DISCARD)


def test_remedy_of_a_later_release_is_left_out():
    fields = remedy_fields([RESTART, DISCARD])
    fields["remedies"][0]["actions"].append("unheard-of")
    assert read_remedies(fields) == (DISCARD,)


def test_each_syntax_quotes_the_target_and_names_the_loss():
    assert with_remedies("It is saved.", [DISCARD], as_shell) == (
        "It is saved. Use `hvlab vm discard-state 'my db'` (which loses the saved memory)."
    )
    assert with_remedies("It is saved", [RESTART], as_python) == (
        'It is saved. Use `await lab.run("vm", "start", "my db")` and then '
        '`await lab.run("vm", "shut-down", "my db")`.'
    )


@pytest.mark.parametrize("action", Action)
def test_command_of_each_action_parses(action):
    line = as_shell(COMMANDS[action], "" if action in WITHOUT_TARGET else "db")
    words = shlex.split(line)[1:]
    command = typer.main.get_group(program(words[0]))
    while hasattr(command, "commands"):
        command = command.get_command(typer.Context(command), words.pop(0))
    assert command.make_context("hvlab", words).args == []


def test_powershell_has_a_cmdlet_for_each_action_that_windows_has():
    source = (Path(__file__).parents[2] / "windows/pwsh/base/Remedies.cs").read_text()
    only_in_hvlab = {Action.CREATE_LINUX_VM, Action.USE_RELAY, Action.USE_NETNS}
    expected = set(Action) - only_in_hvlab - {Action.CANCEL_STORAGE_MOVE}
    assert set(re.findall(r'\["([a-z-]+)"\] =', source)) == expected
