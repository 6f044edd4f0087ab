"""Run `hvlab` commands with `--json` in one process, and note the keys of their output."""

import contextlib
import json
import shlex
import subprocess
import sys

from tests.compatibility.pins import ROOT, key_paths
from tests.support.environment import without_settings
from tests.support.forked_commands import talk_to_hvlab
from tests.support.polling import attempts

TIMEOUT_S = 60.0
NOT_YET = {
    "cluster-busy",
    "disk-busy",
    "files-remain",
    "no-leader",
    "no-quorum",
    "node-busy",
    "view-pending",
    "vm-busy",
    "volume-offline",
}
GROUPS = """vm node quorum cluster group resource network disk csv fault topology vhd secret hosts
checkpoint affinity group-set switch incident trace"""


def environment(folder):
    """The environment of a command that uses this checkout and keeps its labs in `folder`."""
    return {
        **without_settings(),
        "PYTHONPATH": str(ROOT),
        "HVLAB_HOME": str(folder / "home"),
        "HVLAB_CONTAINER_IMAGES": str(folder / "container-images"),
    }


class Batch:
    """A running `hvlab batch --json`. `seen` collects the lines to compare with the pinned ones."""

    def __init__(self, stdin, stdout):
        self._stdin = stdin
        self._stdout = stdout
        self.seen = set()

    def ask(self, line):
        """Return the exit code and the output of a command."""
        self._stdin.write(f"{line}\n")
        self._stdin.flush()
        reply = json.loads(self._stdout.readline())
        return reply["exit"], reply["answer"]

    def note(self, label, data):
        self.seen.update(f"{label}: {path}" for path in key_paths(data))

    def run(self, line, label=None):
        """Run a command that must succeed, and note its keys under `label` or its name.

        A refusal that only means "not yet" is retried.
        """
        for _ in attempts(TIMEOUT_S):
            code, answer = self.ask(line)
            if code == 0:
                self.note(label or _command_of(line), answer)
                return answer
            error = answer.get("error", {}) if isinstance(answer, dict) else {}
            assert error.get("code") in NOT_YET, (line, code, answer)
        raise AssertionError((line, code, answer))

    def until(self, line, condition):
        """Repeat a command until its output meets the condition; note the keys of that output."""
        for _ in attempts(TIMEOUT_S):
            code, answer = self.ask(line)
            if code == 0 and condition(answer):
                self.note(_command_of(line), answer)
                return answer
        raise AssertionError((line, code, answer))

    def finds(self, line):
        """Run a command whose report must have a finding, and note the report's keys."""
        code, answer = self.ask(line)
        assert code == 1, (line, answer)
        assert "error" not in answer, (line, answer)
        self.note(_command_of(line), answer)
        return answer

    def fails(self, line):
        """Run a command that must fail, and note its exit code and error code."""
        code, answer = self.ask(line)
        self.note("any error", answer)
        self.seen.add(f"{line}: exits with {code} and {answer['error']['code']}")


def _command_of(line):
    args = shlex.split(line)
    return " ".join(args[: 2 if args[0] in GROUPS.split() else 1])


@contextlib.contextmanager
def batch(folder, prefix=()):
    """Start a batch in `folder`, through the command `prefix`. Its labs end with it."""
    if not prefix:
        with talk_to_hvlab("batch", "--json", env=environment(folder), cwd=folder) as streams:
            yield Batch(*streams)
        return
    with subprocess.Popen(
        [*prefix, sys.executable, "-m", "lab", "batch", "--json"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=folder,
        env=environment(folder),
    ) as process:
        yield Batch(process.stdin, process.stdout)
