"""The parts that are added to the console: the live views, faults, VM clients and terminals."""

import os
from functools import partial
from pathlib import Path

from cli.docker_commands import compose_project
from console.frame.registry import Extension, Registry
from console.live import terminal
from console.live.extension import install
from console.live.faults import FaultBackend
from console.model.cells import WARN
from console.model.panes import Note
from lab.console_host.docker_faults import DockerFaults
from lab.console_host.lab_faults import LabFaults
from lab.console_host.vm_client import run_client
from lab.deploy.applied import not_applied
from lab.deploy.shared_folder import shared_lab
from lab.deploy.traffic import read_traffic
from lab.net.clients.serial_console import SerialConsole
from lab.net.fabric.switch_config import container_folder
from lab.process.home import LabRecord

DEFAULT_PROJECT = "hvlab"
BANNERS_MAX = 3


def extensions(record: LabRecord | None, faults: str) -> list[Extension]:
    """Return the console's extensions. `faults` is the value of `hvlab console --faults`."""
    backend: FaultBackend | None = None
    switch_folder = container_folder(os.environ) if record is None else record.state_dir
    if faults == "docker" and (compose_lab := shared_lab()) is not None:
        record = compose_lab
        backend = LabFaults(compose_lab)
    elif faults == "docker":
        backend = DockerFaults(compose_project(os.environ) or DEFAULT_PROJECT)
    elif faults == "lab" and record is not None:
        backend = LabFaults(record)
    client = None if record is None else partial(run_client, record)
    traffic = None if record is None else partial(read_traffic, record)
    installers: list[Extension] = [
        partial(install, faults=backend, run_client=client, read_traffic=traffic)
    ]
    if record is not None:
        installers.append(partial(_install_banners, record.state_dir))
    if switch_folder:
        installers.append(
            partial(terminal.install, open_line=partial(SerialConsole, switch_folder))
        )
    return installers


def _install_banners(folder: Path, registry: Registry) -> None:
    registry.add_banner(lambda _state: not_applied_banners(folder))


def not_applied_banners(folder: Path) -> list[Note]:
    lines = not_applied(folder)
    if len(lines) > BANNERS_MAX:
        lines = [*lines[: BANNERS_MAX - 1], f"hvlab status lists all {len(lines)} changes."]
    return [Note(WARN, line, title="Not applied by the last up") for line in lines]
