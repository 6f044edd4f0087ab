"""What all parts of `Lab` share: its state, and how it runs a command."""

import os
from collections.abc import Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

from hvlab._shared import Command
from hvlab.errors import is_expected
from hvlab.io.api import Api
from hvlab.io.guest_ports import PortForwards
from hvlab.lab._check import Check
from hvlab.lab._connection import Argument, Connection, Option, as_flags
from hvlab.lab._gaps import Gaps
from hvlab.lab._kept import KeptLab
from hvlab.lab._lifetime import Lifetime
from hvlab.remoting import WinrmEndpoint

__tracebackhide__ = is_expected

OF_NODES = """\
name: lab
timing: {{delay: 500ms}}
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  migration: {{subnet: 10.0.2.0/24}}
  csv: {{subnet: 10.0.3.0/24, metric: 900}}
nodes: {{{nodes}}}
"""


class LabBase:
    def __init__(
        self,
        *,
        nodes: int | None = None,
        topology: str | os.PathLike[str] | None = None,
        personality: str | int | None = None,
        strict: bool = False,
        fabric: str | None = None,
        relay: bool = False,
        winrm: bool = False,
        check: bool = False,
        compare_memory: bool = True,
        accept_gaps: Iterable[str] = (),
        set_up: Callable[[Any], Awaitable[object]] | None = None,
        cache_key: object = None,
        _command: Command | None = None,
    ) -> None:
        if nodes is not None and topology is not None:
            raise ValueError(
                "pass either nodes or topology, not both: a topology defines its own nodes"
            )
        count = 3 if nodes is None else nodes
        names = (f"node{number}: {{memory: 1GiB}}" for number in range(1, count + 1))
        self._topology = os.fspath(topology or OF_NODES.format(nodes=", ".join(names)))
        self._fabric = fabric
        options = dict(
            personality=personality, strict=strict, fabric=fabric, relay=relay, winrm=winrm
        )
        self._options = as_flags(options)
        if set_up is None and cache_key is not None:
            raise ValueError("cache_key needs set_up: only the lab of a set-up function is kept")
        self._kept = None if set_up is None else KeptLab(set_up, cache_key, options)
        self._connection = Connection(is_compose=fabric == "compose", shared_owner=_command)
        self._lifetime = Lifetime(
            self._connection,
            Check(self._connection, is_wanted=check, compares_memory=compare_memory),
            Gaps(accept_gaps),
            is_of_plugin=_command is not None,
        )
        self._lifetime.calls.watch(self)
        self._forwards = PortForwards()
        self.nodes: tuple[str, ...] = ()
        """The names of the nodes."""

        self.endpoints: Mapping[str, WinrmEndpoint] = {}
        """The WinRM endpoints by node; empty unless the lab has `winrm`."""

    @property
    def name(self) -> str:
        """The lab's name, for use while debugging a test: `hvlab status --name NAME`."""
        return self._connection.name

    @property
    def api(self) -> str:
        """The URL of the HTTP API. Pass it as `HVLAB_API` to a script under test."""
        return self._connection.url

    @property
    def apis(self) -> tuple[str, ...]:
        """The URL of each coordinator, for a program that must follow a change of leader."""
        return self._connection.urls

    @property
    def logs(self) -> Path:
        """The folder of the process logs. It is deleted with the lab."""
        return self._connection.logs

    @property
    def _api(self) -> Api:
        return self._connection.api

    async def run(self, *words: Argument, **options: Option) -> Any:
        """Run an `hvlab` command with `--json` and return its parsed output.

        Arguments are strings without line breaks, numbers or paths. docs/reference/commands.md has
        the commands. Raises `Failed` if an operation ends without the requested state. Calls run
        concurrently.

        ```python
        await lab.run("drain", "node1")
        await lab.run("quorum", "set", "NodeMajority")
        ```
        """
        return await self._connection.run(*words, **options)

    async def _vm_row(self, name: str) -> Mapping[str, Any]:
        row: Mapping[str, Any] = await self._api.get(f"/vms/{quote(name, safe='')}")
        return row
