"""The commands with which `make compose-test` uses a lab, as a user types them."""

import json
import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from cli.io.client import Client
from lab.common.errors import LabError
from lab.containers.compose_file import CONSOLE
from lab.containers.guests import guest_networks
from lab.containers.published import api_urls
from lab.net.compose.docker import compose_argv, image_overrides, run_command
from lab.topology.topology import Topology

TIMEOUT_S = 180.0

Note = Callable[[str], None]


@dataclass(frozen=True)
class Project:
    """The compose `files` in the folder `compose` of a checkout."""

    folder: Path
    files: tuple[str, ...]
    topology: Topology
    note: Note

    @cached_property
    def env(self) -> dict[str, str]:
        return {**image_overrides(), **os.environ, "COMPOSE_FILE": ":".join(self.files)}

    @property
    def client_network(self) -> str:
        return next(iter(guest_networks(self.topology)))

    def with_file(self, file: str) -> "Project":
        return replace(self, files=(*self.files, file))

    def compose(self, *args: str) -> str:
        return run_command([*compose_argv(), *args], env=self.env, cwd=self.folder)

    def hvlab(self, *args: str) -> Any:
        return json.loads(self.compose("exec", "-T", CONSOLE, "hvlab", *args, "--json"))

    async def up(self, *options: str) -> None:
        """Run `up --wait`, and check that it has not returned early."""
        self.compose("up", "--wait", *options)
        vms = await Client(api_urls()).vms()
        stopped = [vm["name"] for vm in vms if not vm["running"]]
        expect("the VMs that do not run after up --wait", stopped, [])


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise LabError(f"{what}: expected {expected}, but found {actual}")
