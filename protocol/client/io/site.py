"""Where the commands run that need a lab's folder and processes, and not only its API."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from protocol.client.errors import Refused
from protocol.client.io.batch import Command
from protocol.io.packages import child_environment

DOCKER_TIMEOUT_S = 60.0
LABEL = "com.docker.compose"


@dataclass(frozen=True, slots=True)
class Site:
    """A lab on this machine, by its name, or a Compose lab, by its console's container."""

    name: str = ""
    container: str = ""
    env: Mapping[str, str] | None = None

    @property
    def selector(self) -> tuple[str, ...]:
        return () if self.container else ("--name", self.name)

    def module(self, name: str, *arguments: str) -> tuple[str, ...]:
        """Return the command line that runs a module there."""
        if not self.container:
            return (sys.executable, "-m", name, *arguments)
        # A lab that the user has started inside the container must not become the default.
        options = ("--interactive", "--env", "HVLAB_HOME=/tmp/no-labs")
        return ("docker", "exec", *options, self.container, "python", "-m", name, *arguments)

    @property
    def batch(self) -> tuple[str, ...]:
        return self.module("lab", "batch", "--json")

    def observer(self) -> Command:
        """Start a process for the checker or for clients."""
        # Only a process without threads can enter the namespaces of a rootless lab.
        env = {**(self.env or child_environment()), "OPENBLAS_NUM_THREADS": "1"}
        command = Command(self.module("lab.commands.observers", self.name), env)
        command.start()
        return command

    def ask(self, *words: str) -> Any:
        """Run one command in a process of its own. Blocks."""
        command = Command(self.batch, self.env)
        try:
            return command.ask(*words, *self.selector)
        finally:
            command.end()


def find_site(api: str, command: Command) -> Site:
    """Return the site of the user's own lab that has this API. Raises `Refused` if none has."""
    for row in command.ask("list"):
        if urlsplit(row["api"] or "").netloc in _addresses(api):
            return Site(name=row["lab"], env=command.env)
    if container := find_console(api):
        return Site(container=container, env=command.env)
    raise Refused(
        f"faults, clients and the checker need a lab of your own on this machine, from hvlab up "
        f"or docker compose up, and none has the API {api}: use Lab(...), or run the test there"
    )


def find_console(api: str) -> str | None:
    """Return the console's container of the Compose lab that publishes this API."""
    project = find_project(api)
    containers = [] if project is None else service_containers(project, "console")
    return containers[0] if containers else None


def find_project(api: str) -> str | None:
    """Return the Compose project that publishes this API."""
    return next(_publishers(api, f'{{{{.Label "{LABEL}.project"}}}}'), None)


def _publishers(api: str, form: str) -> Iterator[str]:
    """Yield a word in Docker's format `form` for each container that publishes this API."""
    published = {f"{address.replace('localhost', '127.0.0.1')}->" for address in _addresses(api)}
    for line in _docker("ps", "--format", f"{form} {{{{.Ports}}}}"):
        word, _, ports = line.partition(" ")
        if word and any(address in ports for address in published):
            yield word


def compose_token(api: str) -> str:
    """Return the token of the Compose lab that publishes this API, or "" if there is none.

    Whoever may use Docker counts as the lab's owner, since they can read its volumes anyway.
    """
    if urlsplit(api).hostname not in ("127.0.0.1", "localhost"):
        return ""
    # Not every image has sh on its PATH.
    program = (
        "from os import environ; "
        "print(environ.get('HVLAB_TOKEN') or open(environ['HVLAB_TOKEN_FILE']).read())"
    )
    for container in _publishers(api, "{{.ID}}"):
        lines = _docker("exec", "--user=hvlab", container, "python", "-S", "-c", program)
        return "".join(lines).strip()
    return ""


def service_containers(project: str, service: str, form: str = "{{.ID}}") -> list[str]:
    """Return a line in Docker's format `form` for each running container of the service."""
    labels = (f"project={project}", f"service={service}")
    return _docker("ps", "--format", form, *(f"--filter=label={LABEL}.{label}" for label in labels))


def _addresses(api: str) -> set[str]:
    return {urlsplit(url.strip()).netloc for url in api.split(",")} - {""}


def _docker(*arguments: str) -> list[str]:
    """Return the lines that the command prints, or none if it fails or Docker is missing."""
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        return subprocess.run(
            ["docker", *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=DOCKER_TIMEOUT_S,
            check=True,
        ).stdout.splitlines()
    return []
