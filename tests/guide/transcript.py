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

from protocol.io.packages import child_environment
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.support.doc_examples import fits

PARTS = re.compile(r"^## ([^\n]+)$|^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PROMPT = re.compile(r"(\$ |(?:\[[\w-]+\]: )?PS [\w-]*> )(.*)")
QUESTION = re.compile(r"(?:select an option|\(Y\)es or \(N\)o): (.+)$", re.MULTILINE)
PIPED_INPUT = re.compile(r"printf '(?P<text>[^']*)' \| (?P<command>.+)")
SHELL = "hvlab shell"
END = "<end of output>"
SHOW_PROMPT = (
    f"Write-Host ('{END}' + ($env:HVLAB_SESSION -eq 'remote' ? \"[$env:COMPUTERNAME]: \" : '')"
    " + [Hvlab.Windows.Prompt]::Text())\n"
)
"""Piped input gets no prompts, so this statement follows each command and prints one."""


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


def until_prompt(shell: subprocess.Popen[str], typed: str) -> tuple[str, str]:
    """Type into the shell. Return its output and its next prompt, which is "" once it has ended."""
    shell.stdin.write(typed + SHOW_PROMPT)
    shell.stdin.flush()
    output = ""
    while (line := shell.stdout.readline()) and not line.startswith(END):
        output += line
    return output, line.removeprefix(END).removesuffix("\n")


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
                exchanges = [(now, ""), *self.converse(lines)]
            else:
                exchanges = [(now, self.answer(now))]
            yield from exchanges
            if not all(fits(step.answer, printed) for step, printed in exchanges):
                return

    def answer(self, now: Typed) -> str:
        """Run a command and return its output. A trailing `&` starts a background process."""
        if now.line == "wait":
            return "".join(process.communicate(timeout=WITHIN_S)[0] for process in self.behind)
        piped = PIPED_INPUT.fullmatch(now.line)
        replies = piped["text"].replace(r"\n", "\n") if piped else now.replies
        _, *args = shlex.split(piped["command"] if piped else now.line)
        if args[-1] == "&":
            return self.begin(args[:-1])
        with typing(replies):
            _, out, err = self.cli.call(*args)
        return err + out

    def begin(self, args: Sequence[str]) -> str:
        """Start a background command and return its first line, which shows that it is running."""
        process = subprocess.Popen(
            self.cli.argv(*args),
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
        answers = []
        with subprocess.Popen(
            self.cli.argv("shell"),
            cwd=self.cli.topology.parent,  # where reports are written
            env=child_environment(self.cli.env),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as shell:
            output, prompt = until_prompt(shell, "")
            assert prompt, output
            while prompt and lines and lines[0].prompt != "$ ":
                now = lines.popleft()
                note = "" if now.prompt == prompt else f"(the prompt is {prompt})\n"
                output, prompt = until_prompt(shell, f"{now.line}\n{now.replies}")
                answers.append((now, note + output))
                if not fits(now.answer, note + output):
                    break
        return answers
