import re
import tomllib

import pytest
import typer.main
from typer.testing import CliRunner

import hvlab
from cli.app import SUBJECTS
from lab.commands.program import program
from protocol.io.packages import ROOT
from protocol.vm_settings.table import GENERATED_SETTINGS
from tests.rigs.manual.command_reference import walk


@pytest.mark.parametrize("flag", ["--version", "-V"])
def test_version_is_that_of_the_package(flag):
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]

    shown = CliRunner().invoke(program(flag), [flag])

    assert (shown.exit_code, shown.stdout) == (0, f"hvlab {version}\n")
    assert hvlab.__version__ == version


def test_help_lists_every_command_under_a_subject():
    shown = CliRunner().invoke(program(), ["-h"])

    sections = re.findall(r"^╭─ (.+?) ─", shown.stdout, re.MULTILINE)
    assert sections == ["Options", *SUBJECTS], "add the command to SUBJECTS in cli/app.py"


def test_no_command_uses_h_for_something_else():
    for name, command in walk("hvlab", typer.main.get_command(program())):
        assert not any("-h" in parameter.opts for parameter in command.params), name


@pytest.mark.parametrize("args", ["status", "vm", "vm create", "fault kill", "shell"])
def test_h_prints_the_help(args):
    app = program(args.split()[0])

    short, full = (CliRunner().invoke(app, [*args.split(), flag]) for flag in ("-h", "--help"))

    assert (short.exit_code, short.stdout) == (0, full.stdout)
    assert f"hvlab {args}" in short.stdout


def help_text(*args):
    shown = CliRunner().invoke(program(args[0]), list(args), env={"COLUMNS": "80"})
    assert shown.exit_code == 0
    return shown.stdout


@pytest.mark.parametrize("command", ["create", "set"])
def test_options_without_an_effect_are_only_in_the_full_help(command):
    stored = {setting.option for setting in GENERATED_SETTINGS if not setting.has_effect}
    effective = {setting.option for setting in GENERATED_SETTINGS} - stored

    short = set(re.findall(r"--[\w-]+", help_text("vm", command, "--help")))
    full = set(re.findall(r"--[\w-]+", help_text("vm", command, "--help-all")))

    assert not short & stored
    assert effective & full <= short
    assert {"--help-all", "--memory", "--dynamic-memory"} <= short
    assert stored <= full


def test_long_example_stays_on_one_line():
    assert "--node node1 --fill files --workload hotspot:" in help_text("vm", "create", "--help")


def test_paragraph_does_not_keep_the_line_breaks_of_its_docstring():
    assert "VM outside shared storage" in help_text("vm", "create", "--help")
