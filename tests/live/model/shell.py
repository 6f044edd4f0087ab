"""Runs cmdlets in one pwsh process, which is started on first use."""

import asyncio
import contextlib
from pathlib import Path

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.live.model.batch import Result, environment_in
from tests.live.model.lists import Row
from tests.live.model.snapshots import DRIVES
from tests.support.pwsh import PowerShell

NODE = "node1"
"""The node whose drive C: the session sees."""


def literal(text: str) -> str:
    """Return `text` as a PowerShell string in which nothing is expanded."""
    return "'" + text.replace("'", "''") + "'"


def get_vm(vm: Row) -> str:
    """Return the start of a pipeline for one VM, whose name may be a wildcard pattern."""
    return f"Get-VM -Id {vm.guid} -ComputerName {vm.node}"


class Shell:
    program = "PS>"

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._url = ""
        self._session: PowerShell | None = None
        self._exit_stack = contextlib.ExitStack()

    def use_api(self, url: str) -> None:
        if url != self._url:
            self.close()
        self._url = url

    async def run(self, script: str) -> Result:
        return await asyncio.to_thread(self._run, script)

    def _run(self, script: str) -> Result:
        if self._session is None:
            session = PowerShell(
                self._url,
                default_node=NODE,
                drives=self._folder / DRIVES,
                environ=environment_in(self._folder),
            )
            self._session = self._exit_stack.enter_context(session)
        result = self._session.run(script)
        if result.errors:
            return Result(result.exit_code or EXIT_FAILED, {"error": result.errors[0]})
        return Result(EXIT_OK, result.output)

    def close(self) -> None:
        self._exit_stack.close()
        self._session = None
