"""Names and aliases of `hvlab fault`."""

import json

import pytest
from typer.testing import CliRunner

from cli.errors import UsageError
from lab.commands.program import program


def fault(*args):
    return CliRunner().invoke(program("fault"), ["fault", *args], env={"COLUMNS": "200"})


def test_json_list_has_the_names_as_keys() -> None:
    faults = json.loads(fault("--list", "--json").stdout)["faults"]

    assert faults["pause-agent"]["name"] == "pause-agent"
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
