"""Turns the examples of a Markdown page into one bash script, and compares what it printed.

docs/internals/testing.md describes the convention, under "Examples in the manual".
"""

import itertools
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

BLOCK = re.compile(r"^((?:<!-- [^\n]* -->\n+)*)```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
DIRECTIVE = re.compile(r"<!-- (file|varies|test adds|test waits for|not run): (.+) -->")
PROMPT = re.compile(r"(\$|PS[^>\n]*>) (.+)")
EXIT_CODE = re.compile(r"#.*\bexit code (\d+)")
OPENS_SHELL = re.compile(r"hvlab shell( --node \S+)?( +#.*)?")
MARKER = "<output of step {}>"
WAIT_MAX_S = 120
TOLERATED = {
    r"(?m)^hvlab: compil(ing|ed) .*$": "",  # only with a cold cache
    r"(?m)^\S+: (O(n|ff)linePending on \S+|\d+ % of \S+ copied|being copied)$": "",  # progress
    r"\b\d{4}-\d\d-\d\d|\b\d\d?/\d\d?/\d{4}": "<date>",
    r"\d\d?:\d\d:\d\d(\.\d+)?(\s[AP]M)?": "<time>",
    r"<date> +\d\d?:\d\d(\s[AP]M)?": "<date> <time>",  # as in a list of files
    r"(\b\d[\d,.]* (µs|ms|s|min|h)\b ?)+": "<duration> ",
    r"(127\.0\.0\.1|localhost):\d+": "<address>",
    r"-{3,}": "---",
    r"─+": "─",
}
"""What differs from run to run, and the text that replaces it before a comparison."""


@dataclass(frozen=True, slots=True)
class Step:
    """A command of a page. `shown` is the output below it, or None if that is not compared."""

    command: str
    line: int
    shown: str | None = None
    is_powershell: bool = False
    varying: Collection[str] = ()

    @property
    def exit_code(self) -> int:
        stated = EXIT_CODE.search(self.command) if self.shown is not None else None
        return int(stated[1]) if stated else 0


def read_steps(page: str) -> Iterator[Step]:
    """Yield what the page does, from top to bottom."""
    for block in BLOCK.finditer(page):
        comments, language, text = block.groups()
        directives = dict(DIRECTIVE.findall(comments))
        line = page.count("\n", 0, block.start(3)) + 1
        if "not run" in directives:
            continue
        if condition := directives.get("test waits for"):
            loop = f"until ({condition}) >/dev/null; do sleep 0.1; done"
            yield Step(f"timeout {WAIT_MAX_S} bash -c {shlex.quote(loop)}", line)
        if "file" in directives:
            name = shlex.quote(directives["file"])
            yield Step(f'mkdir -p "$(dirname {name})"; printf %s {shlex.quote(text)} >{name}', line)
        elif language == "sh":
            yield Step(text, line)
        elif language == "console":
            for step in _read_transcript(text, line, directives.get("varies", "").split()):
                yield _with_words(step, directives.get("test adds"))


def _with_words(step: Step, words: str | None) -> Step:
    """Add words to a command: before its `--` or its comment, or else at its end."""
    if words is None:
        return step
    own = re.split(" -- | #", step.command)[0]
    return replace(step, command=f"{own} {words}{step.command.removeprefix(own)}")


def _read_transcript(text: str, first_line: int, varying: Collection[str]) -> Iterator[Step]:
    lines = text.splitlines()
    starts = [index for index, line in enumerate(lines) if PROMPT.fullmatch(line)]
    assert starts[:1] == [0], f"the console block at line {first_line} must begin with a prompt"
    for start, end in itertools.pairwise([*starts, len(lines)]):
        prompt, command = PROMPT.fullmatch(lines[start]).groups()
        is_powershell = prompt != "$"
        rest = lines[start + 1 : end]
        while rest and (rest[0].startswith(">> ") if is_powershell else command.endswith("\\")):
            command += "\n" + rest.pop(0).removeprefix(">> ")
        yield Step(command, first_line + start, "\n".join(rest), is_powershell, varying)


def to_bash(steps: Sequence[Step]) -> str:
    """Return a script that prints a marker before each step, and ends at a wrong exit code."""
    script = ["set -eo pipefail"]
    is_in_session = False
    for number, step in enumerate(steps):
        marker = MARKER.format(number)
        precedes_powershell = number + 1 < len(steps) and steps[number + 1].is_powershell
        if step.is_powershell:
            if not is_in_session:
                script.append(_open_session("hvlab shell"))
            script += [f"Write-Host '{marker}'", step.command]
            is_in_session = precedes_powershell
            if not is_in_session:
                script.append("END_OF_SESSION")
            continue
        script.append(f"echo '{marker}'")
        if precedes_powershell and OPENS_SHELL.fullmatch(step.command):
            script.append(_open_session(step.command.partition("#")[0]))
            is_in_session = True
        elif step.exit_code == 0:
            # `set -e` alone overlooks a failure on the left of `&&`.
            script += [step.command, "(exit $?)"]
        else:
            script += [f"code=0; {{ {step.command}", "} || code=$?"]
            script.append(f"[ $code = {step.exit_code} ] || {{ echo exit code $code; exit 1; }}")
    return "\n".join(script) + "\n"


def _open_session(command: str) -> str:
    """A session's exit code is that of its last statement, whose errors the page shows."""
    return f"{command} <<'END_OF_SESSION' || true"


def differences(steps: Sequence[Step], printed: str) -> list[str]:
    """Describe each step that did not print what the page shows, up to the first that never ran."""
    _, *parts = re.split(MARKER.format(r"(\d+)") + "\n", printed)
    outputs = dict(zip(map(int, parts[::2]), parts[1::2], strict=True))
    found = []
    for number, step in enumerate(steps):
        if number not in outputs:
            return [*found, f"line {step.line}: {step.command}\nwas not reached"]
        output = outputs[number]
        if step.shown is not None and not fits(
            tolerant(step.shown), tolerant(output), step.varying
        ):
            found.append(f"line {step.line}: {step.command}\nprinted instead:\n{output}")
    return found


def tolerant(text: str) -> str:
    """Replace what differs from run to run, and the spacing that depends on it."""
    for pattern, replacement in TOLERATED.items():
        text = re.sub(pattern, replacement, text)
    return "\n".join(" ".join(line.split()) for line in text.splitlines())


def fits(shown: str, printed: str, varying: Collection[str] = ()) -> bool:
    """Return whether `shown` describes all of `printed`, apart from empty lines.

    `...` stands for any text within a line, or for any number of lines if it is alone.
    Each word of `varying` stands for any one word.
    """
    words = [rf"(?<!\w){re.escape(word)}(?!\w)" for word in sorted(varying, key=len, reverse=True)]
    wildcard = "|".join([r"\.\.\.", *words])
    pattern = ""
    for line in _nonempty_lines(shown):
        if line == "...":
            pattern += r"(?:.*\n)*?"
            continue
        for index, part in enumerate(re.split(f"({wildcard})", line)):
            if index % 2 == 0:
                pattern += re.escape(part)
            else:
                pattern += ".*" if part == "..." else r"\S+"
        pattern += r"\n"
    text = "".join(f"{line}\n" for line in _nonempty_lines(printed))
    return re.fullmatch(pattern, text) is not None


def _nonempty_lines(text: str) -> list[str]:
    return [line.rstrip() for line in text.splitlines() if line.strip()]
