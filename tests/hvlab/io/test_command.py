"""Tests of hvlab/io/command.py with programs that answer as `hvlab batch` does, or do not."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from hvlab.errors import Failed, Inconclusive, LabError, Refused, Unreachable
from hvlab.io.command import Command


@contextmanager
def batch(answers: str) -> Iterator[Command]:
    """A command whose program does this with `line` and `n`, for each line it is told."""
    script = f"import os, sys\nfor n, line in enumerate(sys.stdin):\n    {answers}"
    command = Command([sys.executable, "-I", "-S", "-u", "-c", script])
    try:
        yield command
    finally:
        command.end()


def printing(*lines: str) -> str:
    return f"print({chr(10).join(lines)!r})"


def test_words_arrive_as_they_were_said() -> None:
    with batch("""print('{"exit": 0, "answer": "%s"}' % line.strip())""") as command:
        assert command.ask("up", "my lab.yaml") == "up 'my lab.yaml'"


def test_an_answer_is_found_behind_warnings() -> None:
    with batch(printing("DeprecationWarning: old", "7", '{"exit": 0, "answer": []}')) as command:
        assert command.ask("events") == []


@pytest.mark.parametrize(
    ("code", "kind", "definite"),
    [(1, Refused, True), (2, Refused, True), (3, Unreachable, True), (4, Inconclusive, False)],
)
def test_the_exit_code_says_whether_it_may_have_happened(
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


def test_a_program_that_dies_is_told_by_its_last_line_and_another_takes_its_place() -> None:
    with batch(DYING) as command:
        first = command.ask("status")

        with pytest.raises(Inconclusive, match="without a reply: Error: so"):
            command.ask("status")

        assert command.ask("status") != first
