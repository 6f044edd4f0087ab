"""The `docker` commands that inject and heal a fault in a lab that `docker compose up` started.

No container of such a lab can reach the engine, because that would give it control of the host. So
where no supervisor can do it, the console and `hvlab fault` show what to type on the host.
"""

import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cli.errors import CliError

PROJECT_VARIABLE = "HVLAB_COMPOSE_PROJECT"
"""Set in the containers that have the `hvlab` command."""

FOLDER_VARIABLE = "HVLAB_LAB_FOLDER"
"""Set in the console's container, which alone has the volumes of all hosts."""

PUBLISHED_VARIABLE = "HVLAB_PUBLISHED_PORTS"
"""Set in the container of a VM's name: the ports that it serves to the host, with commas."""

HTTP_PORT = 80
"""The port of a VM that is published on the host."""

PROCESS_COMMANDS = {
    "kill": ("kill", "start"),
    "pause": ("pause", "unpause"),
    "restart": ("start", ""),
    "unpause": ("unpause", ""),
    "resume": ("unpause", ""),
}
"""For each action of `hvlab fault`, the Compose command and the one that undoes it."""


class NeedsEngine(CliError):
    """Only the host can do this. The message has the command to type there."""

    code = "needs-engine"


@dataclass(frozen=True, slots=True)
class ManualFault:
    """Command lines for a POSIX shell or PowerShell on the host."""

    inject: tuple[str, ...]
    heal: tuple[str, ...] = ()

    def error(self) -> NeedsEngine:
        undo = f" (undo with: {'; '.join(self.heal)})" if self.heal else ""
        return NeedsEngine(
            f"this lab runs in containers, so type this on the host: {'; '.join(self.inject)}{undo}"
        )


@dataclass(frozen=True, slots=True)
class ComposeAddresses:
    """`name` is None if the VM has no container, and `host` if it is unpublished or unknown."""

    project: str
    name: str | None = None
    host: str | None = None

    def rows(self, ports: Iterable[str] = ()) -> list[list[str]]:
        """`ports` has the names of a Linux guest's ports. Its own are numbers."""
        if self.name is None:
            return [["from containers", "no container of its name runs: see compose/README.md"]]
        if own := [port for port in ports if port.isdecimal()]:
            lookups = (compose_command(self.project, "port", self.name, port) for port in own)
            return [
                ["from containers", ", ".join(f"{self.name}:{port}" for port in own)],
                ["from the host", ", ".join(f"$({command})" for command in lookups)],
            ]
        lookup = compose_command(self.project, "port", self.name, str(HTTP_PORT))
        host = self.host or f"$({lookup})"
        return [["from containers", f"http://{self.name}/"], ["from the host", f"http://{host}/"]]


def compose_project(environ: Mapping[str, str]) -> str | None:
    """Return the Compose project if this process runs in one of its containers."""
    return environ.get(PROJECT_VARIABLE) or None


def compose_command(project: str, *args: str) -> str:
    """Return a command that works in any folder, whichever compose files the lab came from."""
    return shlex.join(["docker", "compose", "-p", project, *args])


def process_fault(project: str, action: str, service: str) -> ManualFault:
    """Return the commands for one of PROCESS_COMMANDS on a node, a coordinator or the SAN."""
    inject, heal = PROCESS_COMMANDS[action]
    undo = (compose_command(project, heal, service),) if heal else ()
    return ManualFault((compose_command(project, inject, service),), undo)


def network_fault(project: str, node: str, addresses: Mapping[str, str]) -> ManualFault:
    """Return the commands that unplug a node from networks, given its address on each."""
    container = f"$({compose_command(project, 'ps', '-q', node)})"
    plugs = [(shlex.quote(f"{project}_{name}"), shlex.quote(at)) for name, at in addresses.items()]
    return ManualFault(
        tuple(f"docker network disconnect {network} {container}" for network, _ in plugs),
        tuple(f"docker network connect --ip {at} {network} {container}" for network, at in plugs),
    )
