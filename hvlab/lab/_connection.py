"""How a `Lab` reaches its cluster: through the API, and through processes that run commands."""

import asyncio
import contextlib
import os
import secrets
import sys
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from hvlab._set_up.inputs import note_arguments
from hvlab._shared import BATCH, Command, CommandPool, Site, find_site, in_thread
from hvlab.errors import LabError, Refused, is_expected
from hvlab.io.api import Api

__tracebackhide__ = is_expected

COMPOSE_OWNER = (sys.executable, "-m", "lab.commands.compose_lab")
SITE_COMMANDS = (("fault",), ("power",), ("client",), ("network", "probe"))
"""The commands that need more of a lab than its API."""

LOOKUP_TIMEOUT_S = 2.0

Argument = str | float | os.PathLike[str]
Option = Argument | bool | None


class Connection:
    """`shared_owner` is a process that starts several labs, and outlives this one."""

    def __init__(self, *, is_compose: bool, shared_owner: Command | None) -> None:
        self.name = f"lab-{secrets.token_hex(4)}"
        self.url = ""
        self.urls: tuple[str, ...] = ()
        self.api = Api(())
        self.logs = Path()
        self.is_compose = is_compose
        self.is_external = False
        """Somebody else has started the lab, and it runs on afterwards."""

        self._shared_owner = None if is_compose else shared_owner
        self.owner = self._shared_owner or Command(
            COMPOSE_OWNER if is_compose else BATCH, holds_fork_server=not is_compose
        )
        """The process that starts the lab. The lab stops with it."""

        self.pool = CommandPool(self.owner)
        self._site: Site | None = None
        self._site_pool = self.pool
        self._site_lock = threading.Lock()

    @property
    def has_folder(self) -> bool:
        return not self.is_external and not self.is_compose

    @property
    def has_logs(self) -> bool:
        return not self.is_external and self.logs.is_dir()

    @property
    def selector(self) -> tuple[str, str]:
        """The option that points a command at this lab."""
        if self.has_folder:
            return "--name", self.name
        return "--api", ",".join(self.urls) or self.url

    def connect(self) -> Mapping[str, Any]:
        """Reach the running cluster at `url`, and return its status. Blocks."""
        status: Mapping[str, Any] = self.owner.ask("status", *self.selector)
        if problems := status.get("not_applied"):
            raise Refused(
                "the lab runs without these changes of its topology, so a test would examine "
                "another cluster than the file describes:" + "".join(f"\n  {p}" for p in problems),
                "topology-changed",
            )
        self.name = status["cluster"] or ""
        self._open(tuple(url.strip() for url in self.url.split(",")))
        return status

    def bring_up(self, topology: str, options: list[str]) -> Mapping[str, Any]:
        """Start a new lab, and return what `hvlab up` has printed. Blocks."""
        started: Mapping[str, Any] = self.owner.ask("up", topology, "--name", self.name, *options)
        return started

    def attach(self, started: Mapping[str, Any]) -> None:
        """Reach the lab that the owner has started, or has started again. Blocks."""
        self.url = started["api"]
        self.logs = Path(started["state_dir"]) / "logs"
        self._open(tuple(coordinator["api"] for coordinator in started["coordinators"]))
        if self.is_compose:
            self._use_site(Site(container=started["container"], env=self.owner.env))
        else:
            self._site = Site(name=self.name, env=self.owner.env)

    def _open(self, urls: tuple[str, ...]) -> None:
        self.urls = urls
        self.api = Api(urls)
        self.pool.end()
        self.pool.start()

    def close(self) -> None:
        """End the processes, and remove the lab unless it is external. Blocks."""
        self._site_pool.end()
        self.pool.end()
        if self._shared_owner is None:
            self.owner.end()
            return
        with contextlib.suppress(LabError):  # it never started, or stops with its owner
            self.owner.ask("down", "--yes", "--name", self.name)

    def _use_site(self, site: Site) -> Site:
        self._site = site
        if site.container:
            self._site_pool = CommandPool(self.owner, site.batch)
            self._site_pool.start()
        return site

    def find_site(self) -> Site:
        with self._site_lock:
            return self._site or self._use_site(find_site(self.url, self.owner))

    def require_local(self, feature: str) -> None:
        if not self.has_folder:
            raise Refused(
                f"{feature} need a lab of processes on this machine: use Lab(...), without "
                'connect() and fabric="compose"'
            )

    async def run(self, *words: Argument, **options: Option) -> Any:
        """See `Lab.run`."""
        arguments = [as_word(word) for word in words]
        note_arguments([*arguments, *as_flags(options)])
        if any(words[: len(command)] == command for command in SITE_COMMANDS):
            site = await in_thread(self.find_site)
            return await self._site_pool.ask(*arguments, *site.selector, *as_flags(options))
        command = [*arguments, *self.selector, *as_flags(options)]
        if command[0] in ("up", "down") and not self.is_compose:
            return await in_thread(lambda: self.owner.ask(*command))
        return await self.pool.ask(*command)

    @property
    def has_running_commands(self) -> bool:
        return self.pool.is_busy or self._site_pool.is_busy

    def finish_commands(self, within_s: float) -> None:
        """Wait for the commands that still run, and then kill those that have not ended. Blocks."""
        self.pool.finish(within_s)
        self._site_pool.finish(within_s)

    def read_members(self) -> set[str]:
        """Return the nodes that are members of the cluster now. Blocks."""
        nodes = self.owner.run("status", *self.selector)[1].get("nodes", ())
        return {node["name"] for node in nodes if node["state"] in ("Up", "Paused")}

    def read_vms(self) -> list[Any] | None:
        """Return the API's rows, or None if it does not answer. Blocks, also in an event loop."""
        reading = Api(self.urls, timeout_s=LOOKUP_TIMEOUT_S).get("/vms")
        with ThreadPoolExecutor(1) as thread, contextlib.suppress(LabError):
            return list(thread.submit(asyncio.run, reading).result())
        return None

    def fetch_logs(self) -> None:
        """Copy the logs of a lab in containers into `logs`. Blocks."""
        if self.is_compose:
            with contextlib.suppress(LabError):
                self.owner.ask("logs")


def as_word(argument: object) -> str:
    if isinstance(argument, str | os.PathLike):
        return os.fsdecode(argument)
    if isinstance(argument, int | float):
        return str(argument)
    raise TypeError(f"invalid argument {argument!r}: expected a string, a number or a path")


def as_flags(given: Mapping[str, object]) -> list[str]:
    """Convert keyword options to command-line flags, omitting those that are False or None."""
    words: list[str] = []
    for name, value in given.items():
        if value is not None and value is not False:
            words.append(f"--{name.removesuffix('_').replace('_', '-')}")
            words += [] if value is True else [str(value)]
    return words
