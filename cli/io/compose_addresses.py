"""The addresses at which other containers and the host reach a VM of a Compose lab.

The coordinator does not know them: they belong to the container that has the VM's name. Inside the
lab, that container holds a lock on a file. On the host, Docker knows it.
"""

import contextlib
import fcntl
import os
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote, urlsplit

from cli.docker_commands import (
    FOLDER_VARIABLE,
    HTTP_PORT,
    ComposeAddresses,
    compose_project,
)
from protocol.client.io.site import find_project, service_containers


def port_variable(vm: str) -> str:
    """Return the variable that fixes the host's port for the VM."""
    return f"HVLAB_{re.sub('[^A-Z0-9]', '_', vm.upper())}_HTTP_PORT"


@contextlib.contextmanager
def announced(folder: Path, vm: str, host_port: str) -> Iterator[None]:
    """Tell the lab's other containers that this one stands for `vm`."""
    with _lock_path(folder, vm).open("w", encoding="utf-8") as file:
        file.write(host_port)
        file.flush()
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def find_addresses(api: str, vm: str) -> ComposeAddresses | None:
    """Return None unless `api` is that of a Compose lab."""
    project = compose_project(os.environ)
    folder = os.environ.get(FOLDER_VARIABLE)
    if project and folder:
        return _announced_addresses(project, Path(folder), vm)
    if urlsplit(api).hostname not in ("127.0.0.1", "localhost"):
        return None
    project = find_project(api)
    if project is None:
        return None
    for ports in service_containers(project, vm, form="{{.Ports}}"):
        published = re.search(rf"(\S+)->{HTTP_PORT}/tcp", ports)
        return ComposeAddresses(project, name=vm, host=published[1] if published else None)
    return ComposeAddresses(project)


def _announced_addresses(project: str, folder: Path, vm: str) -> ComposeAddresses:
    with contextlib.suppress(OSError), _lock_path(folder, vm).open(encoding="utf-8") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            port = file.read()
            is_fixed = port.isdecimal() and int(port) > 0
            return ComposeAddresses(
                project, name=vm, host=f"127.0.0.1:{port}" if is_fixed else None
            )
    return ComposeAddresses(project)


def _lock_path(folder: Path, vm: str) -> Path:
    return folder / f"vm-{quote(vm.lower(), safe='')}.lock"
