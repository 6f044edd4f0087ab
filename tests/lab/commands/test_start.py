"""CLI startup time: topology models and unused commands are slow to import, so load lazily."""

import subprocess
import sys

import pytest
import typer.main
from typer.testing import CliRunner

from cli.app import build
from lab.commands.program import COMMAND_MODULES, program, program_to_run

SAYS_WHAT_IS_LOADED = """
import sys, lab.__main__, windows.pwsh.io.command
{statement}
print(*sys.modules)
"""
SLOW = {"aiohttp", "numpy", "pydantic", "yaml", "lab.verify.simulation.cluster"}


def commands(app: typer.Typer) -> set[str]:
    return {*typer.main.get_group(app).commands}


@pytest.mark.live
@pytest.mark.parametrize(
    ("statement", "unwanted"),
    [
        ("lab.__main__.program('shell')", {*SLOW, "lab.commands.faults"}),
        ("lab.__main__.program_to_run('--help')", {*SLOW, "cli.commands.vm"}),
        ("lab.__main__.program()", SLOW),
        ("import lab.commands.power, lab.faults.power", SLOW),
        ("import lab.deploy.form_cluster, lab.commands.resume", {"aiohttp", "numpy"}),
    ],
    ids=["shell", "help", "all", "power", "up"],
)
def test_cli_startup_does_not_import_slow_modules(statement, unwanted) -> None:
    script = SAYS_WHAT_IS_LOADED.format(statement=statement)
    result = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )

    assert not unwanted & {*result.stdout.split()}


def test_every_command_is_loaded_by_its_name() -> None:
    fragments = {word for family in COMMAND_MODULES.values() for word in family}

    assert commands(program()) == fragments
    for word in fragments:
        assert word in commands(program(word))


@pytest.mark.parametrize("word", ["", "--help", "statsu"])
def test_all_commands_are_loaded_if_no_known_command_is_given(word: str) -> None:
    assert commands(build(word, COMMAND_MODULES)) == commands(program())


def test_help_from_the_summaries_is_that_of_the_commands() -> None:
    listed = CliRunner().invoke(program_to_run("--help"), ["--help"])
    loaded = CliRunner().invoke(program(), ["--help"])

    assert "rehearse" in listed.stdout
    assert listed.stdout == loaded.stdout, "run make docs"
