"""Start and stop the WinRM endpoints of a lab's nodes, and keep their ports and password."""

import asyncio
import dataclasses
import random
import sys
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from lab.common.errors import LabError, StartFailed
from lab.deploy.pwsh.install import NoPowerShell, require_pwsh
from lab.deploy.tokens import create_secret
from lab.process.home import WINRM_HOST, EndpointRecord, Home, LabRecord, update_record
from lab.process.procfs import is_running
from lab.process.spawn import SpawnedProcess, kill, spawn, terminate, wait_until_ready
from protocol.io.os_errors import in_words

PROGRAM = (sys.executable, "-m", "windows.winrm")
READY_TIMEOUT_S = 120.0
"""Long enough to compile PowerShell's startup hook on a busy machine."""

STOP_TIMEOUT_S = 5.0
PORTS = range(20000, 32768)
"""Below Linux's ephemeral ports, so that no connection takes the port of a node that is off."""


def read_password(lab: LabRecord) -> str:
    """Return the password of the lab's endpoints. Raises LabError if it is unreadable or empty."""
    path = lab.winrm_password_path
    remedy = "delete the file, stop the lab with hvlab down --keep, and hvlab up will create one"
    try:
        password = path.read_text(encoding="utf-8-sig").strip()
    except (OSError, UnicodeDecodeError) as exc:
        raise LabError(
            f"cannot read the WinRM password in {path} ({in_words(exc)}): {remedy}"
        ) from exc
    if not password or not password.isprintable() or ":" in password:
        raise LabError(f"the WinRM password in {path} must be one line without ':': {remedy}")
    return password


def check_can_start(*, is_rootless: bool) -> None:
    """Raise LabError if a lab cannot have endpoints. Installs PowerShell if there is none."""
    if is_rootless:
        raise LabError(
            "a rootless lab cannot have WinRM endpoints, because its loopback interface is "
            "private: use --fabric loopback (with --relay for link faults), or pass --no-winrm"
        )
    try:
        require_pwsh()
    except NoPowerShell as exc:
        raise LabError(f"WinRM endpoints need PowerShell (or pass --no-winrm): {exc}") from exc


async def start_endpoints(
    lab: LabRecord, note: Callable[[str], None] = lambda _message: None
) -> LabRecord:
    """Start the endpoint of each node that has no running one. Return the updated lab record.

    An endpoint keeps its port unless another program has taken it.
    """
    known = {endpoint.node: endpoint for endpoint in lab.endpoints}
    nodes = [
        node.name
        for node in lab.nodes
        if node.name not in known or not is_running(known[node.name].process)
    ]
    if not nodes:
        return lab
    await kill(known[node].process for node in nodes if node in known)  # what outlived them
    pwsh = await asyncio.to_thread(require_pwsh)
    if not lab.winrm_password_path.exists():
        create_secret(lab.winrm_password_path)
    taken = {endpoint.port for other in Home.containing(lab).labs() for endpoint in other.endpoints}
    wanted = []
    for node in nodes:
        port = known[node].port if node in known else None
        if port is None or _is_in_use(port):
            previous, port = port, _free_port(taken)
            taken.add(port)
            if previous is not None:
                note(
                    f"{lab.name}: port {previous} is in use, so WinRM of {node} is now on port "
                    f"{port}: run hvlab inventory again"
                )
        wanted.append((node, port, _argv(lab, node, port, pwsh)))
    return await _start(lab, wanted)


async def restart_endpoint(lab: LabRecord, node: str) -> LabRecord:
    """Restart the endpoint of a node whose agent has just been restarted, if it has one."""
    old = lab.endpoints_of(node)
    if not old:
        return lab
    await kill(endpoint.process for endpoint in old)
    # An endpoint that an older release started has another module in its stored command line.
    wanted = [(node, each.port, (*PROGRAM, *each.argv[len(PROGRAM) :])) for each in old]
    try:
        return await _start(lab, wanted)
    except StartFailed as exc:
        raise StartFailed(f"{node} was restarted, but not its WinRM endpoint: {exc}") from exc


async def remove_endpoints(lab: LabRecord) -> LabRecord:
    """Stop the lab's endpoints, and forget their ports and password."""
    if not lab.endpoints:
        return lab
    await terminate((endpoint.process for endpoint in lab.endpoints), STOP_TIMEOUT_S)
    lab.winrm_password_path.unlink(missing_ok=True)
    return update_record(lab, lambda now: dataclasses.replace(now, endpoints=()))


async def _start(lab: LabRecord, wanted: Sequence[tuple[str, int, tuple[str, ...]]]) -> LabRecord:
    """Start endpoints, each given by node, port and command line. On failure, kill them all."""
    started: list[SpawnedProcess] = []
    try:
        for node, port, argv in wanted:
            name = f"{node}.winrm"
            started.append(spawn(name, argv, lab.log_path(name)))
            process = started[-1].process
            record = EndpointRecord(
                name=name,
                pid=process.pid,
                start_time=process.start_time,
                addresses={},
                argv=argv,
                ready={},
                node=node,
                port=port,
            )
            lab = _record(lab, record)
        for endpoint in started:
            await wait_until_ready(endpoint, READY_TIMEOUT_S)
    except BaseException:
        await kill(existing.process for existing in started)
        for endpoint in started:
            endpoint.pipe.close()
        raise
    return lab


def _record(lab: LabRecord, endpoint: EndpointRecord) -> LabRecord:
    def change(now: LabRecord) -> LabRecord:
        by_node = {entry.node: entry for entry in (*now.endpoints, endpoint)}
        return dataclasses.replace(now, endpoints=tuple(by_node.values()))

    return update_record(lab, change)


def _argv(lab: LabRecord, node: str, port: int, pwsh: Path) -> tuple[str, ...]:
    return (
        *PROGRAM,
        *("--lab-dir", str(lab.state_dir), "--node", node),
        *("--port", str(port), "--pwsh", str(pwsh)),
    )


def _free_port(taken: Collection[int]) -> int:
    for port in random.sample(PORTS, len(PORTS)):
        if port not in taken and not _is_in_use(port):
            return port
    raise LabError(f"no port from {PORTS[0]} to {PORTS[-1]} is free for WinRM: stop other labs")


def _is_in_use(port: int) -> bool:
    from lab.net.loopback.fabric import first_in_use  # deferred: slow to import

    return first_in_use([("TCP", WINRM_HOST, port)]) is not None
