"""Replays the terminal transcript in a Markdown page and compares the output.

In a `console` block, a line with a prompt is a command and the lines below it are the expected
output. There, `...` matches any text within a line, or any number of lines if it stands alone.
"""

import contextlib
import io
import re
import shlex
import subprocess
import sys
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import rich.console

from cli.io.client import Client
from cli.io.runner import run
from cli.io.session import LiveSession
from cli.powershell.conversing import converse
from cli.session import CommonOptions, Complete
from tests.live.cli import ROOT, WITHIN_S, Cli

PARTS = re.compile(r"^## ([^\n]+)$|^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PROMPT = re.compile(r"(\$ |(?:\[[\w-]+\]: )?PS [\w-]*> )(.*)")
QUESTION = re.compile(r"(?:select an option|\(Y\)es or \(N\)o): (.+)$", re.MULTILINE)
SHELL = "hvlab shell"
WIDTH = 110


@dataclass(frozen=True, slots=True)
class Typed:
    """A command from the page and its expected output."""

    section: str
    prompt: str
    line: str
    answer: str

    @property
    def replies(self) -> str:
        """The input for the command's prompts, taken from its expected output."""
        return "".join(f"{reply}\n" for reply in QUESTION.findall(self.answer))


def typed(text: str) -> Iterator[Typed]:
    section = ""
    for match in PARTS.finditer(text):
        section = match[1] or section
        lines = deque((match[2] or "").splitlines())
        while lines:
            prompt = PROMPT.fullmatch(lines.popleft())
            assert prompt is not None, f"a block of {section!r} begins without a prompt"
            answer = []
            while lines and not PROMPT.fullmatch(lines[0]):
                answer.append(lines.popleft())
            yield Typed(section, prompt[1], prompt[2], "\n".join(answer))


def fits(expected: str, answer: str) -> bool:
    """Return whether the output matches the expected text."""
    pattern = "".join(
        r"(?:.*\n)*?" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + r"\n"
        for line in clean(expected).splitlines()
    )
    return re.fullmatch(pattern, clean(answer)) is not None


def clean(said: str) -> str:
    """Remove empty lines and trailing spaces."""
    return "".join(f"{line.rstrip()}\n" for line in said.splitlines() if line.strip())


class Typist(LiveSession):
    """Feeds the page's commands to one PowerShell session and records the output."""

    lines: deque[Typed]
    answers: list[tuple[Typed, str]]
    paper: io.StringIO

    async def read_line(self, prompt: str, complete: Complete) -> str | None:
        self.turn_over()
        if not self.lines or self.lines[0].prompt == "$ ":
            return None
        now = self.lines.popleft()
        sys.stdin = io.StringIO(now.replies)
        self.answers.append((now, "" if now.prompt == prompt else f"(the prompt is {prompt})\n"))
        return now.line

    def turn_over(self) -> None:
        """Attribute the buffered output to the previous command."""
        if self.answers:
            now, said = self.answers.pop()
            self.answers.append((now, said + clean(self.paper.getvalue())))
        self.paper.seek(0)
        self.paper.truncate()


@contextlib.contextmanager
def typing(replies: str) -> Iterator[None]:
    """Provide `replies` as this process's stdin during the block."""
    before, sys.stdin = sys.stdin, io.StringIO(replies)
    try:
        yield
    finally:
        sys.stdin = before


class Terminal:
    """Runs all commands of a page on a dedicated lab."""

    def __init__(self, cli: Cli) -> None:
        self.cli = cli
        self.behind: list[subprocess.Popen[str]] = []

    def play(self, text: str) -> Iterator[tuple[Typed, str]]:
        """Yield each command with its output, stopping after the first mismatch."""
        lines = deque(typed(text))
        while lines:
            now = lines.popleft()
            if now.line == SHELL:
                told = [(now, ""), *self.converse(lines)]
            else:
                told = [(now, self.answer(now))]
            yield from told
            if not all(fits(one.answer, said) for one, said in told):
                return

    def answer(self, now: Typed) -> str:
        """Run a command and return its output. A trailing `&` starts a background process."""
        if now.line == "wait":
            return "".join(one.communicate(timeout=WITHIN_S)[0] for one in self.behind)
        _, *words = shlex.split(now.line)
        if words[-1] == "&":
            return self.begin(words[:-1])
        with typing(now.replies):
            _, out, err = self.cli.call(*words)
        return err + out

    def begin(self, words: Sequence[str]) -> str:
        """Start a background command and return its first line, which shows that it is running."""
        process = subprocess.Popen(
            self.cli.argv(*words),
            cwd=ROOT,
            env=self.cli.env,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.behind.append(process)
        assert process.stdout is not None
        return process.stdout.readline()

    def converse(self, lines: deque[Typed]) -> Sequence[tuple[Typed, str]]:
        """Run one PowerShell session, up to the page's next `$` prompt."""
        (lab,) = self.cli.home.labs()
        paper = io.StringIO()
        console = rich.console.Console(file=paper, width=WIDTH)

        async def talk() -> Typist:
            api = Client(lab.api)
            typist = Typist(api, CommonOptions(), console, console)
            typist.lines, typist.answers, typist.paper = lines, [], paper
            await converse(typist)
            typist.turn_over()
            return typist

        with typing(""), contextlib.chdir(self.cli.topology.parent):  # where reports are written
            return run(talk()).answers
