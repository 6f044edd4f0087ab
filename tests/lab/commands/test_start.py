"""How soon a command begins: most are over in less time than the models of topologies take, or the
commands that were not called.
"""

import subprocess
import sys

import pytest
import typer.main

from cli.app import build
from lab.commands.program import COMMAND_MODULES, program

SAYS_WHAT_IS_LOADED = """
import sys, lab.__main__, cli.pwsh.io.command
lab.__main__.program("shell")
print(*sys.modules)
"""
SLOW = {"aiohttp", "pydantic", "yaml", "lab.verify.simulation.cluster", "lab.commands.faults"}


def commands(app: typer.Typer) -> set[str]:
    return {*typer.main.get_group(app).commands}


@pytest.mark.live
def test_a_command_loads_nothing_that_it_does_not_need() -> None:
    told = subprocess.run(
        [sys.executable, "-c", SAYS_WHAT_IS_LOADED], capture_output=True, text=True, check=True
    )

    assert not SLOW & {*told.stdout.split()}


def test_every_command_is_found_by_its_word() -> None:
    words = {word for family in COMMAND_MODULES.values() for word in family}

    assert commands(program()) == words
    for word in words:
        assert word in commands(program(word))


@pytest.mark.parametrize("word", ["", "--help", "statsu"])
def test_who_says_no_command_sees_them_all(word: str) -> None:
    assert commands(build(word, COMMAND_MODULES)) == commands(program())
