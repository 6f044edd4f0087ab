"""protocol/client/io/batch.py against stand-ins that follow or break the `hvlab batch` protocol."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from hvlab.errors import Failed, Inconclusive, LabError, Refused, Unreachable
from protocol.client.io.batch import Command


@contextmanager
def batch(answers: str) -> Iterator[Command]:
    """Return a command whose program runs this code per input line, with `line` and `n`."""
    script = f"import os, sys\nfor n, line in enumerate(sys.stdin):\n    {answers}"
    command = Command([sys.executable, "-I", "-S", "-u", "-c", script])
    try:
        yield command
    finally:
        command.end()


def printing(*lines: str) -> str:
    return f"print({chr(10).join(lines)!r})"


def test_arguments_are_shell_quoted() -> None:
    with batch("""print('{"exit": 0, "answer": "%s"}' % line.strip())""") as command:
        assert command.ask("up", "my lab.yaml") == "up 'my lab.yaml'"


def test_reply_is_found_after_warning_lines() -> None:
    with batch(printing("DeprecationWarning: old", "7", '{"exit": 0, "answer": []}')) as command:
        assert command.ask("events") == []


@pytest.mark.parametrize("reply", ['{"exit": 0, "answer": [1, ', 'text{"exit": 0, "answer": 1}'])
def test_broken_reply_is_an_error_instead_of_a_wait(reply):
    with batch(printing(reply)) as command, pytest.raises(Inconclusive, match="vm list"):
        command.ask("vm", "list")


@pytest.mark.parametrize(
    ("code", "kind", "definite"),
    [(1, Refused, True), (2, Refused, True), (3, Unreachable, True), (4, Inconclusive, False)],
)
def test_exit_code_determines_whether_the_error_is_definite(
    code: int, kind: type[LabError], definite: bool
) -> None:
    said = {"exit": code, "answer": {"error": {"code": "so", "message": "It is so."}}}

    with batch(printing(json.dumps(said))) as command:
        with pytest.raises(kind, match=r"^It is so\.$") as error:
            command.ask("fault")

    assert (error.value.code, error.value.definite) == ("so", definite)


def test_accepted_operation_that_fails_raises_an_error_that_is_not_definite():
    answer = {"left": ["sql01"], "error": {"code": "drain-failed", "message": "sql01 stayed."}}

    with (
        batch(printing(json.dumps({"exit": 1, "answer": answer}))) as command,
        pytest.raises(Failed, match="sql01") as error,
    ):
        command.ask("drain")

    assert (isinstance(error.value, Refused), error.value.definite) == (True, False)


DYING = """if n: os._exit(print('Error: so') or 1)
    print('{"exit": 0, "answer": %d}' % os.getpid())"""


def test_crashed_program_is_reported_with_its_last_line_and_restarted() -> None:
    with batch(DYING) as command:
        first = command.ask("status")

        with pytest.raises(Inconclusive, match="without a reply: Error: so"):
            command.ask("status")

        assert command.ask("status") != first
