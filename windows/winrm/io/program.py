"""Set up a node's endpoint from its lab's folder, and serve until the node's agent exits."""

import asyncio
import json
import logging
import os
import shutil
import signal
import socket
from pathlib import Path

from aiohttp import web

from lab.common.errors import LabError
from lab.deploy.winrm import read_password
from lab.process.home import WINRM_HOST, Home, LabRecord, find_record
from lab.process.procfs import is_running
from protocol.advice import advise
from protocol.io.kernel import pidfd_open
from windows.pwsh.command_line import ALLOW_VARIABLE
from windows.pwsh.io.launch import prepare
from windows.winrm.io.auth import configure_ntlm
from windows.winrm.io.listener import accept_connections, issue_certificate
from windows.winrm.io.node import Node
from windows.winrm.io.server import Server
from windows.winrm.io.service import Service
from windows.winrm.io.shells import Host
from windows.winrm.requests import IDLE_TIMEOUT_S_MAX

SHUTDOWN_TIMEOUT_S = 0.1
MACHINE_PROGRAMS = ("systemctl", "init", "telinit")
"""Further ways to turn the lab's machine off. Unlike shutdown, they mean nothing on a node."""

REFUSAL = """#!/bin/sh
echo "${0##*/} would act on the lab's machine: use Restart-Computer or Restart-Service" >&2
exit 1
"""

log = logging.getLogger(__name__)


def run(folder: Path, name: str, port: int, pwsh: Path, ready_fd: int | None) -> None:
    """Serve the endpoint of node `name`. Raises LabError if it cannot start."""
    lab = find_record(folder)
    if lab is None:
        raise LabError(f"there is no lab in {folder}")
    agent = lab.node(name).process
    if not is_running(agent):
        raise LabError(f"{name} is not running: start it with {advise('fault restart', name)}")
    agent_fd = pidfd_open(agent.pid)
    try:
        listener = socket.create_server((WINRM_HOST, port))
    except OSError as exc:
        raise LabError(
            f"cannot listen on {WINRM_HOST}:{port} ({os.strerror(exc.errno or 0)}): run "
            f"{advise('up --name', lab.name)}, which moves the endpoint to a free port"
        ) from exc
    password, node = read_password(lab), Node(lab, name)
    host = _host(lab, name, pwsh, is_strict=node.is_strict)
    configure_ntlm(name, password, lab.state_dir / "winrm" / f"{name}.accounts")
    service = Service(node, host, f"http://{WINRM_HOST}:{port}/wsman")
    tls = issue_certificate(lab, name)

    async def serve() -> None:
        loop, stopped = asyncio.get_running_loop(), asyncio.Event()
        loop.add_signal_handler(signal.SIGTERM, stopped.set)
        loop.add_reader(agent_fd, stopped.set)
        runner = web.AppRunner(
            Server(node, service, password).application(),
            access_log=None,
            auto_decompress=False,
            handler_cancellation=True,
            keepalive_timeout=IDLE_TIMEOUT_S_MAX,  # an NTLM session ends with its connection
            shutdown_timeout=SHUTDOWN_TIMEOUT_S,
        )
        await runner.setup()
        assert runner.server is not None
        accepting = asyncio.create_task(accept_connections(listener, runner.server, tls))
        filtering = asyncio.create_task(node.filter_connections(listener))
        log.info("listening on %s:%d", WINRM_HOST, port)
        if ready_fd is not None:
            os.write(ready_fd, f"ready {json.dumps({'port': port})}\n".encode())
            os.close(ready_fd)
        await stopped.wait()
        loop.remove_reader(agent_fd)
        filtering.cancel()
        accepting.cancel()
        await asyncio.wait((filtering, accepting))
        listener.close()
        await runner.cleanup()
        await service.close()

    asyncio.run(serve())


def prepare_home(state_dir: Path, node: str) -> Path:
    """Return the folder in which commands start: the user's profile on the node's drive C:.

    Commands used to start in `winrm/NODE`. What they left there moves, unless its name is taken.
    """
    home = state_dir / "drives" / "nodes" / node / "Users" / "Administrator"
    home.mkdir(parents=True, exist_ok=True)
    for file in list((state_dir / "winrm" / node).glob("*")):
        if not os.path.lexists(home / file.name):
            file.rename(home / file.name)
    return home


def _host(lab: LabRecord, node: str, pwsh: Path, *, is_strict: bool) -> Host:
    home, private = prepare_home(lab.state_dir, node), lab.state_dir / "winrm"
    pending = lab.pending_replies_path(node)
    shutil.rmtree(pending, ignore_errors=True)
    for folder in (private, pending):
        folder.mkdir(mode=0o700, exist_ok=True)
    environ = {**os.environ, "HVLAB_HOME": str(Home.containing(lab).root), "HVLAB_PWSH": str(pwsh)}
    apis = ",".join(coordinator.api for coordinator in lab.coordinators)
    drives = lab.state_dir / "drives"
    launch = prepare(
        apis, node=node, remote=True, drives=drives, journal=lab.state_dir / "logs", environ=environ
    )
    programs, *others = launch.env["PATH"].split(os.pathsep)
    refusing = _write_refusing_programs(private / f"{node}.bin")
    environment = {
        **launch.env,
        "PATH": os.pathsep.join(dict.fromkeys((programs, str(refusing), *others))),
        "NO_COLOR": "1",  # output goes to programs, so it must have no escape sequences
        "TERM": "dumb",
        "HVLAB_STRICT": "1" if is_strict else "0",
        ALLOW_VARIABLE: os.environ.get(ALLOW_VARIABLE, ""),  # so that no client can set it
    }
    return Host(
        tuple(launch.argv()), environment, Path(programs), home, pending, lab.state_dir / "logs"
    )


def _write_refusing_programs(folder: Path) -> Path:
    folder.mkdir(exist_ok=True)
    for name in MACHINE_PROGRAMS:
        (folder / name).write_text(REFUSAL, encoding="ascii")
        (folder / name).chmod(0o700)
    return folder
