"""The lab folder that the containers of `docker compose up` share.

They also share their process ids. So in the console's container, faults and the recorder work as
in a lab of processes. Only starting a program and changing a link are left to the `supervisor` of
each container, which this module calls.
"""

import asyncio
import contextlib
import hashlib
import json
import math
import os
import socket
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cli.docker_commands import FOLDER_VARIABLE, compose_command, compose_project, process_fault
from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.process.home import LabRecord, read_record
from lab.process.procfs import Process, boot_id, stat
from protocol.io.os_errors import in_words
from protocol.io.unix_path import short_path

if TYPE_CHECKING:
    from lab.net.fabric.cuts import Cut

FOLDER = Path("/var/lib/hvlab/lab-folder")
HOST_VOLUMES = Path("/var/lib/hvlab-hosts")
SECRET_LINK = "cluster-secret"
NOT_APPLIED_MARKER = "not-applied"
"""Exists while the lab lacks changes of its topology. The API tells its clients so."""

REPLY_TIMEOUT_S = 15.0
HITS_TIMEOUT_S = 3.0
START_TIMEOUT_S = 150.0
REMOVE_COMMAND = "docker compose run --rm --entrypoint rm lab_folder"
"""Removes files of the folder from the host, even if no container runs."""


class ContainerStopped(LabError):
    """No supervisor listens."""


def shared_lab() -> LabRecord | None:
    """Return the lab if this process runs in its console's container."""
    folder = os.environ.get(FOLDER_VARIABLE)
    return read_record(Path(folder)) if folder else None


def ready_marker(folder: Path) -> Path:
    """Return the file that says that the folder was prepared since the whole lab last started."""
    first = stat(1)
    assert first is not None
    return folder / f"ready-{boot_id()}-{first.process.start_time}"


async def prepared_lab() -> LabRecord:
    """Wait until the first container has prepared the folder."""
    async for _ in Poll(math.inf):
        if ready_marker(FOLDER).exists():
            break
    lab = read_record(FOLDER)
    assert lab is not None, "the marker is written last"
    return lab


def socket_path(folder: Path, program: str) -> Path:
    return folder / f"{program}.sock"


def command_path(folder: Path, program: str) -> Path:
    """Return the file with the program's module and arguments, as JSON."""
    return folder / f"{program}.command"


def credential(folder: Path) -> str:
    """Return the proof of holding the lab's secret."""
    return hashlib.sha256(b"supervisor " + (folder / SECRET_LINK).read_bytes()).hexdigest()


def ask_supervisor(
    lab: LabRecord, program: str, request: Mapping[str, object], timeout_s: float = REPLY_TIMEOUT_S
) -> Any:
    """Send a request over the shared volume, which no network fault affects. Blocks."""
    result, _ = _exchange(lab, program, request, timeout_s)
    return result


def borrow_socket(lab: LabRecord, program: str, kind: socket.SocketKind) -> socket.socket:
    """Return a new socket on the networks of the program's container."""
    request = {"do": "socket", "is_stream": kind is socket.SOCK_STREAM}
    _, (descriptor,) = _exchange(lab, program, request, REPLY_TIMEOUT_S)
    return socket.socket(fileno=descriptor)


def _exchange(
    lab: LabRecord, program: str, request: Mapping[str, object], timeout_s: float
) -> tuple[Any, list[int]]:
    """Return the result, and the descriptors that came with it."""
    line = json.dumps({**request, "credential": credential(lab.state_dir)})
    try:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(timeout_s)
            with short_path(socket_path(lab.state_dir, program)) as path:
                link.connect(path)
            link.sendall(f"{line}\n".encode())
            first_byte, descriptors, _, _ = socket.recv_fds(link, bufsize=1, maxfds=1)
            with link.makefile("rb") as lines:
                reply = json.loads(first_byte + lines.readline())
    except (ConnectionRefusedError, FileNotFoundError) as error:
        raise ContainerStopped(f"the container of {program} is not running") from error
    except (OSError, ValueError) as error:
        raise Inconclusive(
            f"the container of {program} did not reply ({in_words(error)}): if it is paused, run "
            f"{compose_command(_project(), 'unpause', program)} on the host"
        ) from error
    if "error" in reply:
        raise LabError(f"{program}: {reply['error']}")
    return reply["result"], descriptors


async def restart(lab: LabRecord, program: str, _agent_only: bool) -> tuple[Process, ...]:
    if all(known.name != program for known in lab.programs):
        lab.node(program)  # raises an error that lists the nodes
    try:
        fields = await asyncio.to_thread(
            ask_supervisor, lab, program, {"do": "start"}, START_TIMEOUT_S
        )
    except ContainerStopped:
        raise process_fault(_project(), "restart", program).error() from None
    return (Process(**fields),)


def rewire(lab: LabRecord, before: "tuple[Cut, ...]", after: "tuple[Cut, ...]") -> None:
    """Replace the link faults in every container, or in none."""

    def send(program: str, cuts: "tuple[Cut, ...]") -> None:
        with contextlib.suppress(ContainerStopped):  # it reads the faults when it starts
            ask_supervisor(lab, program, {"do": "links", "cuts": list(map(asdict, cuts))})

    asked = []
    try:
        for program in lab.programs:
            asked.append(program.name)
            send(program.name, after)
    except BaseException:
        for name in asked:
            with contextlib.suppress(LabError):  # report the original error
                send(name, before)
        raise


def matched_flows(lab: LabRecord) -> set[str]:
    """Return the flows that have met a link fault in any container that replies."""
    flows: set[str] = set()
    for program in lab.programs:
        with contextlib.suppress(LabError):
            flows.update(ask_supervisor(lab, program.name, {"do": "hits"}, HITS_TIMEOUT_S))
    return flows


def _project() -> str:
    return compose_project(os.environ) or "hvlab"
