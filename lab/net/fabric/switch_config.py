"""The VM switch's files in the lab's folder, and the networks that it serves.

The switch is not in lab.json. The first worker of a Linux guest starts it, and it ends with the
lab. In containers, it runs beside the console and has a folder of its own.
"""

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from lab.process.procfs import Process, boot_id, is_running, stat
from protocol.vm_switch import CONTROL_SOCKET

NAME = "vm-switch"
FOLDER_VARIABLE = "HVLAB_VM_SWITCH"


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestNetwork:
    """A network on which Linux VMs have addresses in `subnet`.

    Workers connect to `address`, which is that of a coordinator's host, and the switch listens on
    `behind` in `namespace`. On netns, `bridge_namespace` has the bridge that is called `name`.
    In containers, `workers` has the addresses from which they connect.
    """

    name: str
    subnet: str
    address: str
    behind: str
    port: int
    namespace: str = ""
    bridge_namespace: str = ""
    workers: Sequence[str] = field(default=(), compare=False)


def container_folder(environ: Mapping[str, str]) -> Path | None:
    """Return the switch's folder, if this process runs in the switch's container."""
    return Path(folder) if (folder := environ.get(FOLDER_VARIABLE)) else None


def switch_folder(lab_folder: Path) -> Path:
    """Return the folder with the switch's sockets and the consoles' logs."""
    return container_folder(os.environ) or lab_folder


def socket_path(folder: Path) -> Path:
    """Return the UNIX socket for consoles."""
    return folder / f"{NAME}.sock"


def control_path(folder: Path) -> Path:
    """Return the UNIX socket for the requests of `control`."""
    return folder / CONTROL_SOCKET


def write_networks(folder: Path, networks: Iterable[GuestNetwork]) -> None:
    text = json.dumps([asdict(network) for network in networks])
    (folder / f"{NAME}.json").write_text(text, encoding="utf-8")


def read_networks(folder: Path) -> list[GuestNetwork]:
    rows = json.loads((folder / f"{NAME}.json").read_text(encoding="utf-8"))
    return [GuestNetwork(**row) for row in rows]


def write_process(folder: Path, pid: int) -> None:
    """Record the running switch, so that stopping the lab finds it."""
    status = stat(pid)
    assert status is not None, "the switch records itself"
    data = [pid, status.process.start_time, boot_id(), str(folder.resolve())]
    (folder / f"{NAME}.pid").write_text(json.dumps(data), encoding="utf-8")


def running_switch(folder: Path) -> Process | None:
    """Return the lab's switch, if it is running."""
    try:
        pid, start_time, *place = json.loads((folder / f"{NAME}.pid").read_text(encoding="utf-8"))
    except (OSError, ValueError, TypeError):
        return None
    process = Process(pid, start_time)
    # In a copy of the lab's folder, the record describes the original's switch.
    is_ours = place == [boot_id(), str(folder.resolve())]
    return process if is_ours and is_running(process) else None
