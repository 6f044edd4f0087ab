"""Runs every example of the commands' help through bash, as it is written.

`help_examples/plans.py` explains the plans. A new example runs on the sample lab by itself. If it
needs something else, add it to a plan.

The plans take many minutes, so `make help-examples` runs them. Otherwise each example is parsed.
"""

import contextlib
import itertools
import shlex

import pytest
import typer.main

from cli.mistakes.calls import find_call, parse_error
from lab.commands.program import program
from tests.live.help_examples.plans import (
    OTHER_EXAMPLES,
    Bash,
    Step,
    all_examples,
    read_plan,
    serving,
)
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.pwsh import needs_pwsh

PLANS = {
    "vms": [needs_pwsh, needs_program("curl", "curl")],
    "cluster": [],
    "labs": [],
    "tools": [needs_pwsh],
    "linux": [needs_linux_guest, needs_program("ssh", "openssh-client")],
}

NOT_RUN = {
    "hvlab hosts start alpha": "needs several machines",
    "hvlab hosts start alpha --foreground": "needs several machines",
    "hvlab hosts stop alpha": "needs several machines",
    "hvlab hosts stop alpha --now": "needs several machines",
    "hvlab hosts replace beta": "needs several machines",
    "hvlab hosts backup alpha cluster.bak": "needs several machines",
    "hvlab hosts restore alpha cluster.bak --force": "needs several machines",
    "hvlab play my-script --fabric compose": "needs Docker",
    "hvlab topology form compose/topology.yaml --api http://127.0.0.1:8480": "needs Docker",
    "hvlab play my-script --fabric netns --json": "needs root",
    "hvlab image convert app.tar": "needs Docker",
    "hvlab image build --force": "downloads from a Debian mirror",
    "hvlab image build --folder x": "downloads from a Debian mirror",
    'eval "$(hvlab completion zsh)"': "is not for bash",
    "hvlab completion fish | source": "is not for bash",
    "hvlab demo --json": "is silent for half a minute",
    "hvlab bench guide": "is a benchmark",
    "hvlab bench failover drain --rounds 5 --html report.html": "is a benchmark",
}
"""Examples that are only parsed, and why."""

SHELL_OPERATORS = ("|", "&", "&&", "||", ">", "<")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("server")) as folder:
        yield folder


def other_examples():
    planned = {step.command for name in PLANS for step in read_plan(name)}
    return [Step(line) for line in all_examples() if line not in planned and line not in NOT_RUN]


@pytest.mark.parametrize("name", [pytest.param(name, marks=marks) for name, marks in PLANS.items()])
def test_examples_work(name, server, tmp_path):
    steps = []
    for step in read_plan(name):
        steps += other_examples() if step.command == OTHER_EXAMPLES else [step]

    with contextlib.closing(Bash(tmp_path, server)) as bash:
        problems = [problem for step in steps if (problem := bash.run(step))]

    assert not problems, "\n\n".join(problems)


def test_examples_that_no_plan_names_have_a_place():
    assert [step.command for name in PLANS for step in read_plan(name)].count(OTHER_EXAMPLES) == 1
    assert Step("hvlab status") in other_examples()


def test_examples_that_are_not_run_exist():
    assert NOT_RUN.keys() <= set(all_examples())


def arguments_of(example):
    """Return the arguments of the example's first hvlab command, without the shell's syntax."""
    command = example[example.index("hvlab ") :].removesuffix(')"' if "$(hvlab" in example else "")
    _, *words = shlex.split(command, comments=True)
    return list(itertools.takewhile(lambda word: word not in SHELL_OPERATORS, words))


def test_every_example_parses():
    root = typer.main.get_group(program())
    calls = {example: find_call(root, arguments_of(example)) for example in all_examples()}

    assert {example: error for example, call in calls.items() if (error := parse_error(call))} == {}
    assert [example for example in NOT_RUN if calls[example].is_group] == []
