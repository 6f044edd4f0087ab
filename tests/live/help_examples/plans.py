"""Reads and runs the plans in this folder, which put the help's examples into a working order.

A plan has one bash command on each line: an example exactly as the help shows it, or a command that
prepares the next one. It runs in a copy of `files/`. A comment at the end of a line can be:

* `# exit code 1`, or `# exit code 0 or 1`, if success is not the only right result;
* `# type TEXT`, for a command that asks on a terminal;
* `# refused with TEXT`, for one that needs a disaster or a race to succeed. It must reach the
  cluster, and fail with TEXT;
* `# interrupt at TEXT`, for a command that runs until Ctrl-C or for long. It must print TEXT, and
  then end without a traceback when it gets Ctrl-C.

Examples that no plan names run in place of the line OTHER_EXAMPLES.
"""

import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, replace
from pathlib import Path

import typer.main

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_NO_API, EXIT_OK
from cli.help import examples_of
from lab.commands.program import program
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.rigs.manual.command_reference import walk
from tests.support.environment import without_settings

FOLDER = Path(__file__).parent
OTHER_EXAMPLES = "OTHER_EXAMPLES"
POLL_INTERVAL_S = 0.02
RUNS_FOR_S = 0.2
"""How long a command goes on between printing the awaited text and getting Ctrl-C."""

LOST_INTERRUPT = re.compile(r"Exception ignored in.*?^KeyboardInterrupt", re.DOTALL | re.MULTILINE)
"""Python drops a Ctrl-C that arrives during a finalizer or a fork's hook. A user presses again."""

COMMENT = re.compile("(exit code|type|refused with|interrupt at) (.*)")

HVLAB_FUNCTION = r"""
set -o pipefail
hvlab() (
    caller=$BASHPID
    (printf '%s\0' "$caller" "$@" >"$SERVER/requests")
    exit "$(<"$SERVER/replies")"
)
"""

SHARED_FILES = {
    "patch.ps1": "docs/examples/rehearse/patch.ps1",
    "cluster.json": "tests/windows/importing/collected.json",
    "my-script": "tests/scenarios/a-migration-moves-the-guest-and-nothing-else/script",
}
"""Files of the examples that the repository has elsewhere."""


@dataclass(frozen=True, slots=True)
class Step:
    command: str
    exit_codes: tuple[int, ...] = (0,)
    printed: str = ""
    typed: str | None = None
    is_interrupted: bool = False


@functools.cache
def all_examples():
    """Return the examples of all commands, in the order of the reference."""
    commands = walk("hvlab", typer.main.get_group(program()))
    return list(dict.fromkeys(line for _, command in commands for line in examples_of(command)))


def read_plan(name):
    lines = (FOLDER / f"{name}.txt").read_text().splitlines()
    return [_read_step(line) for line in lines if line and not line.startswith("#")]


def _read_step(line):
    command, *comments = line.split("  # ")
    step = Step(command)
    for comment in comments:
        kind, text = COMMENT.fullmatch(comment).groups()
        match kind:
            case "exit code":
                step = replace(step, exit_codes=tuple(map(int, text.split(" or "))))
            case "type":
                step = replace(step, typed=text)
            case "refused with":
                step = replace(step, exit_codes=(EXIT_FAILED,), printed=text)
            case "interrupt at":
                codes = (EXIT_OK, EXIT_FAILED, EXIT_INCONCLUSIVE)
                step = replace(step, exit_codes=codes, printed=text, is_interrupted=True)
    return step


@contextlib.contextmanager
def serving(folder):
    """Run `server.py` with its pipes in `folder`."""
    os.mkfifo(folder / "requests")
    os.mkfifo(folder / "replies")
    server = subprocess.Popen(
        [sys.executable, FOLDER / "server.py", folder],
        env=without_settings(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        yield folder
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


class Bash:
    """Runs steps in one folder, with a private HVLAB_HOME. `server` is the server's folder."""

    def __init__(self, folder, server):
        self.cli = Cli(folder, topology="")
        self._server = server
        work = shutil.copytree(FOLDER / "files", folder / "work")
        for name, source in SHARED_FILES.items():
            shutil.copy(ROOT / source, work / name)
        environment = self.cli.env | {
            "HVLAB_KEPT_LABS": str(work / "kept-labs"),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "SERVER": str(server),
        }
        self._start = functools.partial(
            subprocess.Popen, cwd=work, env=environment, start_new_session=True
        )

    def close(self):
        self.cli.call("down", "--all", "--yes")

    def run(self, step):
        """Return what is wrong with the step's result, or None. Raises if going on is useless."""
        log = self._server / "log"
        log.write_text("")
        with log.open("a") as output, _keyboard(step.typed) as keyboard:
            argv = ["bash", "-c", HVLAB_FUNCTION + step.command]
            bash = self._start(argv, stdin=keyboard, stdout=output, stderr=subprocess.STDOUT)
            try:
                if step.is_interrupted:
                    self._interrupt(bash, step.printed, log)
                code = bash.wait(WITHIN_S)
            except subprocess.TimeoutExpired:
                self._signal_command(signal.SIGKILL)
                os.killpg(bash.pid, signal.SIGKILL)
                bash.wait()
                raise AssertionError(f"{step.command} does not end:\n{log.read_text()}") from None

        text = log.read_text(errors="replace")
        assert code != EXIT_NO_API, f"$ {step.command}\n{text}"
        has_crashed = re.search("Traceback|internal error", LOST_INTERRUPT.sub("", text))
        if code in step.exit_codes and step.printed in text and not has_crashed:
            return None
        return f"$ {step.command}\n{text}(exit code {code})"

    def _interrupt(self, bash, text, log):
        """Press Ctrl-C once `text` is in the log, unless the command ends first."""
        deadline = time.monotonic() + WITHIN_S
        presses = 0
        pause_s = POLL_INTERVAL_S
        while not _ends_within(bash, pause_s):
            if time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(bash.args, WITHIN_S)
            printed = log.read_text(errors="replace")
            if pause_s == RUNS_FOR_S and presses <= len(LOST_INTERRUPT.findall(printed)):
                self._signal_command(signal.SIGINT)
                presses += 1
            if text in printed:
                pause_s = RUNS_FOR_S

    def _signal_command(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.kill(int((self._server / "pid").read_text()), number)


def _ends_within(process, seconds):
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(seconds)
    return process.returncode is not None


@contextlib.contextmanager
def _keyboard(typed):
    """Yield a standard input: a terminal on which the line `typed` waits, or an empty one."""
    if typed is None:
        yield subprocess.DEVNULL
        return
    controller, terminal = os.openpty()
    try:
        os.write(controller, f"{typed}\n".encode())
        yield terminal
    finally:
        os.close(controller)
        os.close(terminal)
