"""One long-lived pwsh that runs many snippets, as `hvlab shell --json` would run each."""

import json
import os
import select
import subprocess
from dataclasses import dataclass, field
from typing import Any

import pytest

from lab.deploy.pwsh.install import find_pwsh
from windows.pwsh.io.launch import prepare
from windows.pwsh.io.shell import Request

needs_pwsh = pytest.mark.needs_package(
    "" if find_pwsh() else "PowerShell is not installed (make setup installs it)"
)
ANSWERED_WITHIN_S = 240.0
ENDED_WITHIN_S = 30.0


@dataclass(frozen=True)
class Result:
    output: list[Any]
    errors: list[dict[str, str]]
    exit_code: int
    warnings: list[str] = field(default_factory=list)
    gaps: list[dict[str, Any]] = field(default_factory=list)


class PowerShell:
    """A session against the API at `url`. Each snippet runs in a child scope of its own."""

    def __init__(self, url, *, prefix=(), environ=None, **options):
        """`options` are those of `prepare`. `prefix` goes before pwsh on the command line."""
        launch = prepare(url, environ=environ or os.environ, **options)
        with Request("serve", as_json=True).descriptor() as descriptor:
            self.process = subprocess.Popen(
                [*prefix, *launch.argv()],
                env={**launch.env, "HVLAB_REQUEST": str(descriptor)},
                pass_fds=(descriptor,),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                encoding="utf-8",
            )

    def __enter__(self):
        return self

    def __exit__(self, *error):
        try:
            self.process.communicate(timeout=ENDED_WITHIN_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.communicate()

    def run(self, script) -> Result:
        self.process.stdin.write(json.dumps(script) + "\n")
        self.process.stdin.flush()
        if not select.select([self.process.stdout], [], [], ANSWERED_WITHIN_S)[0]:
            self.process.kill()
        line = self.process.stdout.readline()
        assert line, f"pwsh ended or did not answer: {script}"
        return Result(**json.loads(line))

    def __call__(self, script) -> list[Any]:
        """Return the output of a script that must write no error."""
        result = self.run(script)
        assert not result.errors, (script, result.errors)
        return result.output

    def one(self, script) -> Any:
        output = self(script)
        assert len(output) == 1, (script, output)
        return output[0]

    def text(self, script) -> str:
        """Return the output as it is formatted for people."""
        return self.one(f"& {{ {script}\n}} | Out-String")
