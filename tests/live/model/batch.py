"""Runs commands in one `hvlab batch` process, which saves starting a process for each."""

import asyncio
import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_OK, EXIT_USAGE
from protocol.io.packages import child_environment
from tests.support.environment import without_settings

COMMAND_TIMEOUT_S = 200.0
"""Longer than a command's own wait, so that only a hang reaches it."""

LINE_BYTES_MAX = 2**24


@dataclass(frozen=True)
class Result:
    """A command's exit code and JSON output. It is true if the command succeeded."""

    code: int
    answer: Any

    def __bool__(self) -> bool:
        return self.code == EXIT_OK

    @property
    def may_have_happened(self) -> bool:
        is_refused = self.code in (EXIT_FAILED, EXIT_NO_API, EXIT_USAGE)
        return not is_refused or self.error_code == "partly-done"

    @property
    def is_misuse(self) -> bool:
        """Whether a step gave an invalid command. Paths may be invalid, or mix VHD and VHDX."""
        has_bad_path = self.error_code in ("bad-path", "bad-parent") or "VHDX" in self.message
        return self.code == EXIT_USAGE and not has_bad_path

    @property
    def error_code(self) -> str:
        answer = self.answer if isinstance(self.answer, dict) else {}
        return answer.get("error", {}).get("code", "")

    @property
    def message(self) -> str:
        answer = self.answer if isinstance(self.answer, dict) else {}
        return answer.get("error", answer).get("message") or answer.get("reason") or str(answer)


def environment_in(folder: Path) -> dict[str, str]:
    """Return an environment that knows only the lab whose home is in `folder`."""
    inherited = without_settings("HVLAB_PWSH")
    return child_environment({**inherited, "HVLAB_HOME": str(folder / "home"), "HVLAB_DEBUG": "1"})


class Batch:
    program = "hvlab"

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process

    @classmethod
    async def start(cls, folder: Path) -> Self:
        """Start a batch in `folder`, which also gets the lab's home."""
        with (folder / "batch.log").open("ab") as log:
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-m", "lab", "batch", "--json"),
                cwd=folder,
                env=environment_in(folder),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=log,
                limit=LINE_BYTES_MAX,
            )
        return cls(process)

    async def run(self, command: str) -> Result:
        self._process.stdin.write(f"{command}\n".encode())
        try:
            line = await asyncio.wait_for(self._process.stdout.readline(), COMMAND_TIMEOUT_S)
        except TimeoutError:
            raise AssertionError(f"hvlab {command} hangs") from None
        assert line, f"hvlab batch exited during: {command}"
        reply = json.loads(line)
        return Result(reply["exit"], reply["answer"])

    async def close(self) -> None:
        """End the batch, and with it a command that is still running and the labs it started."""
        if self._process.returncode is None:
            self._process.terminate()
        await self._process.communicate(b"")
        self._process.stdin.close()
