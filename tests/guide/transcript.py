"""A document whose blocks are a session at a terminal, and what comes of typing it anew.

In blocks of `console` a line with a prompt is typed; what stands below it is the answer. In that
`...` is anything within a line, and a line of it any lines.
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
    """A line of a document, and what it says is answered."""

    section: str
    prompt: str
    line: str
    answer: str

    @property
    def replies(self) -> str:
        """What is typed where the command asks back, as its answer shows it."""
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
    """Whether the answer is as the document has it."""
    pattern = "".join(
        r"(?:.*\n)*?" if line == "..." else re.escape(line).replace(r"\.\.\.", ".*") + r"\n"
        for line in clean(expected).splitlines()
    )
    return re.fullmatch(pattern, clean(answer)) is not None


def clean(said: str) -> str:
    """Without what nobody sees: empty lines, and spaces at the end of others."""
    return "".join(f"{line.rstrip()}\n" for line in said.splitlines() if line.strip())


class Typist(LiveSession):
    """Types what the document has for this session of the shell, and keeps what is answered."""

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
        """All that was printed since belongs to the line before."""
        if self.answers:
            now, said = self.answers.pop()
            self.answers.append((now, said + clean(self.paper.getvalue())))
        self.paper.seek(0)
        self.paper.truncate()


@contextlib.contextmanager
def typing(replies: str) -> Iterator[None]:
    """Who reads the input of this process finds these there."""
    before, sys.stdin = sys.stdin, io.StringIO(replies)
    try:
        yield
    finally:
        sys.stdin = before


class Terminal:
    """Types a document from its first line to its last, on a lab of its own."""

    def __init__(self, cli: Cli) -> None:
        self.cli = cli
        self.behind: list[subprocess.Popen[str]] = []

    def play(self, text: str) -> Iterator[tuple[Typed, str]]:
        """Each line with its answer, up to the first that is answered otherwise."""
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
        """What goes on behind is a process of its own, as at every terminal."""
        if now.line == "wait":
            return "".join(one.communicate(timeout=WITHIN_S)[0] for one in self.behind)
        _, *words = shlex.split(now.line)
        if words[-1] == "&":
            return self.begin(words[:-1])
        with typing(now.replies):
            _, out, err = self.cli.call(*words)
        return err + out

    def begin(self, words: Sequence[str]) -> str:
        """The first line that a command says which goes on behind: it is under way then."""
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
        """One session of the shell; it ends where the document goes on elsewhere."""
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
