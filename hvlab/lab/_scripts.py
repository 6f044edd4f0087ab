"""The methods of `Lab` for Windows scripts: PowerShell, WinRM, Ansible and the call log."""

import asyncio
import json
import os
import tempfile
from collections.abc import Iterable
from pathlib import Path

from hvlab._set_up.inputs import note_arguments
from hvlab._shared import Call, read_calls
from hvlab.errors import Refused, is_expected
from hvlab.io.shell import run_shell
from hvlab.lab._base import LabBase
from hvlab.lab._connection import Argument, as_flags, as_word
from hvlab.remoting import ScriptFailed, ScriptResult, WinrmEndpoint

__tracebackhide__ = is_expected


class LabScripts(LabBase):
    async def powershell(
        self,
        script: str | os.PathLike[str],
        *arguments: Argument,
        node: str | None = None,
        check: bool = True,
        within_s: float = 120.0,
    ) -> ScriptResult:
        """Run PowerShell code, or a script file with its arguments, as `hvlab shell` does.

        A `str` is code and a `Path` is a file. `node` is the node that it runs on. With `check`, an
        error record or an exit code other than 0 raises `ScriptFailed`. The lab needs no `winrm`.

        ```python
        assert (await lab.powershell("(Get-ClusterNode node1).State")).output == ["Up"]
        await lab.powershell(Path("drain.ps1"), "-Node", "node1")
        ```
        """
        if not isinstance(script, str):
            source = ["--file", os.fspath(script), "--", *map(as_word, arguments)]
        elif arguments:
            raise ValueError("arguments need a script file: pass it as a Path, not as a str")
        else:
            source = ["--command", script]
        note_arguments(source)
        transcript = bytearray()
        self._lifetime.transcripts.append((source[1], transcript))
        gaps = self._lifetime.gaps
        accepted = [f"--accept-gap={name}" for name in gaps.accepted]
        words = [*self._connection.selector, *accepted, *as_flags({"node": node}), *source]
        result = await run_shell(words, within_s, transcript)
        gaps.add(result.gaps)
        if check and (result.errors or result.exit_code):
            raise ScriptFailed(result)
        return result

    def endpoint(self, node: str) -> WinrmEndpoint:
        """Return a node's WinRM endpoint. It keeps its port and password when the node restarts."""
        if not self.endpoints:
            raise Refused("the lab has no WinRM endpoints: pass winrm=True to Lab or to the marker")
        for name, endpoint in self.endpoints.items():
            if name.casefold() == node.casefold():
                return endpoint
        known = ", ".join(self.endpoints)
        raise Refused(f"the lab has no node {node!r}: it has {known}", "unknown-node")

    def inventory(
        self, connection: str = "winrm", *, groups: Iterable[str] = (), https: bool = False
    ) -> Path:
        """Write an Ansible inventory, and return its path. It is deleted with the lab.

        `connection` is `winrm` or `psrp`. Each of `groups` gets all nodes.

        ```python
        subprocess.run(["ansible-playbook", "-i", lab.inventory(), "site.yml"], check=True)
        ```
        """
        if self._connection.is_compose:
            self._connection.require_local("inventories")
        options = [word for group in groups for word in ("--group", group)]
        options += as_flags({"https": https})
        data = self._connection.owner.ask(
            "inventory", "--name", self.name, "--connection", connection, *options
        )
        descriptor, path = tempfile.mkstemp(".json", "inventory-", self.logs.parent)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            json.dump(data, file)
        return Path(path)

    async def calls(self, cmdlet: str | None = None) -> list[Call]:
        """Return the calls of all scripts on this lab, also over WinRM, oldest first.

        ```python
        assert not await lab.calls("Restart-Computer")
        ```
        """
        self._connection.require_local("call logs")
        calls = await asyncio.to_thread(read_calls, self.logs.parent)
        calls = [call for call in calls if call.at >= self._lifetime.beginning.at]
        return [call for call in calls if cmdlet is None or call.cmdlet.lower() == cmdlet.lower()]
