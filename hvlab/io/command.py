"""The command `hvlab`, as a process of this interpreter: what starts labs, and hurts them."""

import contextlib
import json
import shlex
import subprocess
import sys
import threading
from collections.abc import Sequence
from typing import Any

from hvlab._root import child_environment
from hvlab.errors import Inconclusive, LabError, Refused, Unreachable

# What a lab's programs are forked from takes longest to get ready, so it begins before the command
# itself is imported.
CALL = """
from lab.process.fork_server import nursery
with nursery():
    from lab.start import main
    main()
"""
BATCH = (sys.executable, "-c", CALL, "batch", "--json")

ERRORS: dict[int, type[LabError]] = {3: Unreachable, 4: Inconclusive}
"""By exit code; after any other nothing was done."""


class Command:
    """`hvlab batch`: a process that carries out one command after the other. The labs that it has
    started end with it, and it ends with this program, however that dies.
    """

    def __init__(self, argv: Sequence[str] = BATCH) -> None:
        self._argv = argv
        self._process: subprocess.Popen[str] | None = None
        self._turn = threading.Lock()

    def ask(self, *words: str) -> Any:
        """What `hvlab WORDS --json` prints; a list if those are several lines."""
        with self._turn:
            if self._process is None:
                self._process = _begin(self._argv)
            try:
                code, answer = _answer(self._process, words)
            except BaseException:  # Ctrl-C among them: the next one would be given this answer
                self._end()
                raise
        match answer:
            case {"error": {"code": str(word), "message": str(sentence)}}:
                raise ERRORS.get(code, Refused)(sentence, word)
        return answer

    def end(self) -> None:
        """End it with its labs, once it has carried out what it was asked."""
        with self._turn:
            self._end()

    def _end(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with process:
                assert process.stdin is not None
                with contextlib.suppress(BrokenPipeError):
                    process.stdin.close()
                process.wait()


def _begin(argv: Sequence[str]) -> "subprocess.Popen[str]":
    return subprocess.Popen(
        argv,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=child_environment(),
        start_new_session=True,  # Ctrl-C is for this program, which ends the labs in order
    )


def _answer(process: "subprocess.Popen[str]", words: Sequence[str]) -> tuple[int, Any]:
    """Exit code and data of a command."""
    assert process.stdin is not None
    assert process.stdout is not None
    said = "it said nothing"
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(f"{shlex.join(words)}\n")
        process.stdin.flush()
    for line in process.stdout:
        try:
            match json.loads(line):
                case {"exit": int(code), "answer": answer}:
                    return code, answer
        except ValueError:
            said = line.strip() or said  # a warning, or the last line of a traceback
    raise Inconclusive(f"hvlab has ended without an answer: {said}")
