import io
import os
import sys

import pytest

from cli.io.runner import prompt_terminal


def test_prompt_reads_one_line_from_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    ours, theirs = os.openpty()
    with os.fdopen(theirs) as terminal, os.fdopen(ours, "wb", buffering=0) as person:
        monkeypatch.setattr(sys, "stdin", terminal)
        person.write(b" node3 \n")

        assert prompt_terminal("Which one?") == "node3"

    assert capsys.readouterr() == ("", "Which one? ")


def test_prompt_is_skipped_if_stdin_is_not_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO("node3\n"))

    assert prompt_terminal("Which one?") is None
    assert capsys.readouterr().err == ""
