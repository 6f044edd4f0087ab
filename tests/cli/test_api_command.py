"""`api_command`: the common options, and what runs before the lab is looked up."""

import io

import pytest
import rich.console
import typer

from cli.command import Prompter, api_command
from cli.errors import EXIT_NO_API, EXIT_USAGE, Unreachable, UsageError
from cli.io.runner import LiveRunner, invoke
from cli.session import Command, CommonOptions, Session
from tests.cli import invocation  # noqa: F401 - opens the event loops' shared pipe before any test

URL = "http://127.0.0.1:0"


def run(function, *args, lookups):
    """Run `function` as a command on a machine that has no lab. Record each lookup."""

    def find_api(name):
        lookups.append(name)
        raise Unreachable("no lab")

    app = typer.Typer()
    app.command("try")(api_command(function))
    stderr = rich.console.Console(file=io.StringIO())
    runner = LiveRunner(find_api, stderr=stderr, read_answer=lambda question: "yes")
    return invoke(lambda first: app, ("try", *args), runner)


def test_async_body_gets_its_arguments_and_the_common_options():
    seen = []

    async def body(session: Session, code: int) -> int:
        seen.append(session.options)
        return code

    assert run(body, "7", "--json", "--name", "a", "--api", URL, lookups=[]) == 7
    assert seen == [CommonOptions(True, "a", URL)]


@pytest.mark.parametrize(
    ("size", "code", "expected"), [("0", EXIT_USAGE, []), ("1", EXIT_NO_API, [None])]
)
def test_arguments_are_checked_before_the_lab_is_looked_up(size, code, expected):
    def check(size: int) -> Command:
        if not size:
            raise UsageError("invalid size")
        return succeed

    lookups = []

    assert run(check, size, lookups=lookups) == code
    assert lookups == expected


@pytest.mark.parametrize(("flags", "answer"), [((), "yes"), (("--json",), None)])
def test_prompter_asks_the_user_unless_the_output_is_json(flags, answer):
    answers = []

    def check(prompter: Prompter) -> Command:
        answers.append(prompter.prompt("Sure?"))
        return succeed

    assert run(check, "--api", URL, *flags, lookups=[]) == 0
    assert answers == [answer]


async def succeed(session):
    return 0
