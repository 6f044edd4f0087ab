"""Each command that the source passes to `advise` exists, and is given all that it requires."""

import ast
from pathlib import Path

import pytest
import typer

from lab.__main__ import program

ROOT = Path(__file__).parents[3]
PACKAGES = [path.parent for path in ROOT.glob("*/__init__.py") if path.parent.name != "tests"]


@pytest.fixture(scope="module")
def commands():
    return typer.main.get_group(program())


def advice_calls(source):
    """Yield the calls whose command and number of arguments are known before they run."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "advise":
            has_star = any(isinstance(argument, ast.Starred) for argument in node.args)
            if isinstance(node.args[0], ast.Constant) and not has_star:
                yield node


def find_problem(call, command):
    words = call.args[0].value.split()
    while hasattr(command, "commands"):
        command = command.get_command(typer.Context(command), words.pop(0)) if words else None
    if command is None:
        return "no such command"
    options = {word for word in words if word.startswith("-")}
    options |= {f"--{keyword.arg.replace('_', '-')}" for keyword in call.keywords if keyword.arg}
    known = {name for each in command.params for name in (*each.opts, *each.secondary_opts)}
    if unknown := options - known - {"--help"}:
        return f"no option {unknown.pop()}"
    values = len(call.args) - 1 + sum(not word.startswith("-") for word in words)
    for parameter in command.params:
        if parameter.required and parameter.param_type_name == "argument":
            values -= 1
            if values < 0:
                return f"{parameter.name} is missing"
        elif parameter.required and options.isdisjoint(parameter.opts):
            return f"{parameter.opts[0]} is missing"
    return None


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("advise('vm begin', vm)", "no such command"),
        ("advise('vm start')", "name is missing"),
        ("advise('vm create', vm)", "--memory is missing"),
        ("advise('vm delete', vm, keep_disk=True)", "no option --keep-disk"),
        ("advise('vm delete', vm, keep_disks=True)", None),
    ],
)
def test_mistake_is_found(commands, source, problem):
    (call,) = advice_calls(source)
    assert find_problem(call, commands) == problem


def test_advised_commands_are_complete(commands):
    sources = {path: path.read_text() for package in PACKAGES for path in package.rglob("*.py")}
    problems = {
        f"{path.relative_to(ROOT)}:{call.lineno}": find_problem(call, commands)
        for path, source in sources.items()
        if "advise(" in source
        for call in advice_calls(source)
    }
    assert len(problems) > 100
    assert {place: problem for place, problem in problems.items() if problem} == {}
