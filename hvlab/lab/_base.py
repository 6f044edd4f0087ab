"""What all parts of `Lab` share: its state, and how it runs a command."""

import contextlib
import os
import secrets
import sys
import threading
from collections import deque
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

from hvlab.errors import LabError, Refused, in_python_terms, is_expected
from hvlab.faults import Fault, HeldFaults
from hvlab.io import redirects
from hvlab.io.api import Api
from hvlab.io.command import BATCH, Command, CommandPool, in_thread
from hvlab.io.guest_ports import PortForwards
from hvlab.io.refusals import RefusalReader
from hvlab.io.site import Site, find_site
from hvlab.lab._baseline import Baseline, Beginning
from hvlab.lab._unawaited import UnawaitedCalls
from hvlab.remoting import WinrmEndpoint

__tracebackhide__ = is_expected

TRANSCRIPTS_MAX = 3
COMPOSE_OWNER = (sys.executable, "-m", "lab.commands.compose_lab")
SITE_COMMANDS = ("fault", "power", "client")
"""The commands that need more of a lab than its API."""

Argument = str | float | os.PathLike[str]
Option = Argument | bool | None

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
        _command: Command | None = None,
    ) -> None:
        if nodes is not None and topology is not None:
            raise ValueError(
                "pass either nodes or topology, not both: a topology defines its own nodes"
            )
        count = 3 if nodes is None else nodes
        names = (f"node{number}: {{memory: 1GiB}}" for number in range(1, count + 1))
        self._topology = os.fspath(topology or OF_NODES.format(nodes=", ".join(names)))
        self._options = _options(
            dict(personality=personality, strict=strict, fabric=fabric, relay=relay, winrm=winrm)
        )
        self._is_compose = fabric == "compose"
        self._is_of_plugin = _command is not None
        self._shared_command = None if self._is_compose else _command
        owner = COMPOSE_OWNER if self._is_compose else BATCH
        self._command = self._shared_command or Command(
            owner, holds_fork_server=not self._is_compose
        )
        self._pool = CommandPool(self._command)
        self._site: Site | None = None
        self._site_pool = self._pool
        self._site_lock = threading.Lock()
        self._checks = check
        self._compares_memory = compare_memory
        self._unawaited = UnawaitedCalls()
        self._unawaited.watch(self)
        self._checker: Command | None = None
        self._is_checking = False
        self._has_judged_a_test = False
        self._baseline: Baseline | None = None
        self._beginning = Beginning()
        self._redirects: redirects.Redirects | None = None
        self._refusals = RefusalReader()
        self._client_results: list[Mapping[str, Any]] = []
        self._forwards = PortForwards()
        self._faults = HeldFaults()
        self._injected: list[Fault] = []
        """The handles of this object's faults that need no process."""

        self._transcripts: deque[tuple[str, bytearray]] = deque(maxlen=TRANSCRIPTS_MAX)
        """The latest scripts with what they wrote, for the report of a failed test."""

        self._api = Api(())
        self.name = f"lab-{secrets.token_hex(4)}"
        """The lab's name, for use while debugging a test: `hvlab status --name NAME`."""

        self.api = ""
        """The URL of the HTTP API. Pass it as `HVLAB_API` to a script under test."""

        self.apis: tuple[str, ...] = ()
        """The URL of each coordinator, for a program that must follow a change of leader."""

        self.nodes: tuple[str, ...] = ()
        """The names of the nodes."""

        self.logs = Path()
        """The folder of the process logs. It is deleted with the lab."""

        self.endpoints: Mapping[str, WinrmEndpoint] = {}
        """The WinRM endpoints by node; empty unless the lab has `winrm`."""

        self._is_connected = False

    @property
    def _selector(self) -> tuple[str, str]:
        """The option that points a command at this lab."""
        if self._has_folder:
            return "--name", self.name
        return "--api", ",".join(self.apis) or self.api

    @property
    def _has_folder(self) -> bool:
        return not self._is_connected and not self._is_compose

    def _use_site(self, site: Site) -> Site:
        self._site = site
        if site.container:
            self._site_pool = CommandPool(self._command, site.batch)
            self._site_pool.start()
        return site

    def _find_site(self) -> Site:
        with self._site_lock:
            return self._site or self._use_site(find_site(self.api, self._command))

    async def run(self, *words: Argument, **options: Option) -> Any:
        """Run an `hvlab` command with `--json` and return its parsed output. See `hvlab --help`.

        Raises `Failed` if an operation ends without the requested state. Calls run concurrently.

        ```python
        await lab.run("drain", "node1")
        await lab.run("quorum", "set", "NodeMajority")
        ```
        """
        if words and words[0] in SITE_COMMANDS:
            site = await in_thread(self._find_site)
            return await self._site_pool.ask(*map(_word, words), *site.selector, *_options(options))
        command = [*map(_word, words), *self._selector, *_options(options)]
        # A lab stops with the process that started it.
        if command[0] in ("up", "down") and not self._is_compose:
            return await in_thread(lambda: self._command.ask(*command))
        return await self._pool.ask(*command)

    def _require_local(self, feature: str) -> None:
        if not self._has_folder:
            raise Refused(
                f"{feature} need a lab of processes on this machine: use Lab(...), without "
                'connect() and fabric="compose"'
            )

    async def _vm_row(self, name: str) -> Mapping[str, Any]:
        row: Mapping[str, Any] = await self._api.get(f"/vms/{quote(name, safe='')}")
        return row


@contextlib.contextmanager
def _python_terms() -> Iterator[None]:
    try:
        yield
    except LabError as error:
        raise in_python_terms(error) from None


def _word(argument: object) -> str:
    if isinstance(argument, str | os.PathLike):
        return os.fsdecode(argument)
    if isinstance(argument, int | float):
        return str(argument)
    raise TypeError(f"invalid argument {argument!r}: expected a string, a number or a path")


def _options(given: Mapping[str, object]) -> list[str]:
    """Convert keyword options to command-line flags, omitting those that are False or None."""
    words: list[str] = []
    for name, value in given.items():
        if value is not None and value is not False:
            words.append(f"--{name.removesuffix('_').replace('_', '-')}")
            words += [] if value is True else [str(value)]
    return words
