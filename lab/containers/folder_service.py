"""The program of the first container: prepare the `shared_folder`, then run the `link_relay`.

The other containers join its PID namespace, so no program of the lab runs when this one starts.
"""

import json
import os
import shlex
import shutil
import signal
import sys
from collections import defaultdict
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NoReturn
from urllib.parse import urlsplit

from agent.io.state_dir import mark_full_stop
from lab.common.errors import LabError
from lab.containers import stop_order
from lab.containers.complete_file import supervised_commands
from lab.containers.compose_file import RELAY_MODULE, SECRET_FOLDER, WITNESS, witness_folder
from lab.containers.edited_topology import IMAGE_FOLDER, hold_back, topology_to_start
from lab.containers.guests import keep_running
from lab.containers.record import empty_record, with_programs
from lab.deploy import in_use
from lab.deploy.applied import replace_topology
from lab.deploy.clock_control import create_clock
from lab.deploy.launch import create_drive_files
from lab.deploy.shared_folder import (
    FOLDER,
    HOST_VOLUMES,
    REMOVE_COMMAND,
    SECRET_LINK,
    command_path,
    ready_marker,
)
from lab.deploy.tokens import secret_path
from lab.faults.healing import discard_faults
from lab.net.compose.addressing import STATE, build_layout
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import NEVER_STARTED, write_record
from lab.process.procfs import Process
from lab.topology.san import SAN
from lab.topology.topology import Topology, load_stored_topology
from protocol.io import short_log
from protocol.io.breakpoints import FOLDER as BREAKPOINTS
from protocol.names import NodeName

DRIVES_MARKER = "drives-created"
"""A lab from before 0.11.0 lacks the ISO files and drives of its stored topology."""


def prepare(topology: Topology, api_urls: str) -> None:
    for marker in FOLDER.glob("ready-*"):
        marker.unlink()
    shutil.rmtree(FOLDER / BREAKPOINTS, ignore_errors=True)
    for name in ("nodes", "logs", BREAKPOINTS):
        (FOLDER / name).mkdir(mode=0o700, exist_ok=True)
    _link(SECRET_LINK, secret_path(SECRET_FOLDER))
    _prepare_witness_folder(topology)
    _link(SAN, HOST_VOLUMES / SAN / SAN)
    for name, node in topology.nodes.items():
        _link(f"nodes/{name}", HOST_VOLUMES / name / "nodes" / name)
        if node.clock is not None:
            create_clock(FOLDER, name, node.clock)
    mark_full_stop({NodeName(name): FOLDER / "nodes" / name for name in topology.nodes})
    discard_faults(FOLDER)
    if witness := witness_folder(topology, STATE):
        parts = {f"{in_use.WITNESS}-{witness.name}": witness}
        in_use.require_parts(FOLDER, parts, REMOVE_COMMAND)
        witness.mkdir(mode=0o700, exist_ok=True)
        in_use.mark_existing(FOLDER, parts)

    # A variable may have moved the API's subnet, which the topology does not have.
    hosts = [urlsplit(url).hostname or "" for url in api_urls.split(",")]
    api_addresses = dict(zip(topology.all_coordinators, hosts, strict=True))
    layout = replace(build_layout(topology), api_addresses=api_addresses)
    unstarted = defaultdict[str, Process](lambda: Process(0, NEVER_STARTED))
    record = with_programs(empty_record(topology, SUPERVISED, FOLDER), topology, layout, unstarted)
    store_topology(FOLDER, topology)
    write_record(replace(record, stores=()))  # etcd's image has no supervisor
    for name, command in supervised_commands(topology, os.environ).items():
        command_path(FOLDER, name).write_text(json.dumps(command), encoding="utf-8")
    ready_marker(FOLDER).touch()


def store_topology(folder: Path, topology: Topology) -> None:
    """Also create its ISO files and drives that are new, but none that the user has deleted."""
    has_drives = (folder / DRIVES_MARKER).exists()
    earlier = load_stored_topology(folder / "topology.yaml") if has_drives else None
    create_drive_files(folder, topology, earlier)
    replace_topology(folder, topology)
    (folder / DRIVES_MARKER).touch()


def _prepare_witness_folder(topology: Topology) -> None:
    """A topology's folder witness has a volume. Without one, a script's witness stays in here."""
    folder = FOLDER / WITNESS
    if folder.is_symlink():
        folder.unlink()
    if witness_folder(topology, STATE) and not folder.exists():
        folder.symlink_to(STATE / WITNESS)


def _link(name: str, target: Path) -> None:
    (FOLDER / name).unlink(missing_ok=True)
    (FOLDER / name).symlink_to(target)


def _wait_to_be_stopped() -> NoReturn:
    """Become a shell, which needs far less memory to wait. All containers end with this one."""
    on_stop = shlex.join((sys.executable, "-m", stop_order.__name__, str(FOLDER)))
    script = f"trap {shlex.quote(f'exec {on_stop}')} TERM; sleep infinity & wait"
    os.execv("/bin/sh", ["sh", "-c", script])


def main() -> None:
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit())
    short_log.enable()
    warn = partial(short_log.log, level="warning")
    try:
        topology = topology_to_start(os.environ, IMAGE_FOLDER, FOLDER, warn)
        topology = hold_back(topology, FOLDER)
        prepare(topology, os.environ["HVLAB_API"])
    except LabError as error:
        sys.exit(f"hvlab: {error}")
    keep_running((sys.executable, "-m", RELAY_MODULE, str(FOLDER)))
    _wait_to_be_stopped()


if __name__ == "__main__":
    main()
