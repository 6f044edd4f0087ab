"""Names and aliases of `hvlab fault`."""

import json

import pytest
import typer.main
from typer.testing import CliRunner

from cli.errors import UsageError
from lab.commands.program import program


def fault(*args):
    return CliRunner().invoke(program("fault"), ["fault", *args], env={"COLUMNS": "200"})


@pytest.mark.parametrize(
    ("name", "alias"), [("inject", "strike"), ("unpause", "resume"), ("packet-loss", "lose")]
)
def test_help_lists_the_standard_command_and_names_its_alias(name, alias) -> None:
    commands = typer.main.get_command(program("fault")).commands["fault"].commands

    assert (commands[name].hidden, commands[alias].hidden) == (False, True)
    assert f"Alias: {alias}." in fault(name, "--help").stdout
    assert [parameter.opts for parameter in commands[name].params] == [
        parameter.opts for parameter in commands[alias].params
    ]


@pytest.mark.parametrize(("name", "alias"), [("--direction", "--way"), ("--fraction", "--share")])
def test_help_shows_the_standard_option_before_its_alias(name, alias) -> None:
    lines = fault("packet-loss", "--help").stdout.splitlines()
    (line,) = (line for line in lines if alias in line)

    assert line.index(name) < line.index(alias)


def test_json_list_keeps_old_names_as_keys_and_adds_standard_names() -> None:
    faults = json.loads(fault("--list", "--json").stdout)["faults"]

    assert faults["sleep"]["name"] == "pause-agent"
    assert faults["drop-inbound"]["fabrics"] == ["simulated", "loopback", "netns", "compose"]


@pytest.mark.parametrize(
    ("name", "hint"),
    [
        ("pause-agnt", "'pause-agent'"),
        ("takeover", "'takeover coordinator'"),
        ("wipe-state", "hvlab's own tests"),
    ],
)
def test_inject_says_what_to_use_instead_of_an_unsupported_name(name, hint) -> None:
    error = fault("inject", name).exception

    assert isinstance(error, UsageError)
    assert hint in str(error)
