"""Reaches a Linux VM by ssh, with the lab's key."""

import asyncio
import contextlib
import shlex
import shutil
import socket
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cli.io.client import Client as Api
from lab.common.errors import LabError
from lab.net.clients.access import find_access
from lab.net.fabric.switch_config import NAME as VM_SWITCH
from lab.net.vmswitch.ssh_key import INSTALL_SSH, ensure_key
from lab.process.home import LabRecord
from lab.process.namespaces import run_in_namespace
from protocol.advice import advise
from protocol.api.vms import Vm
from protocol.guest_ports import SERVICES, by_guest_port
from protocol.io import timeouts
from protocol.remedies import NEW_LINUX_VM

BOOT_TIMEOUT_S = 120.0
PROBE_INTERVAL_S = 0.25
NOTE_AFTER_S = 2.0
FAILED_TIMEOUT_S = 15.0
"""A VM that stays Failed for this long is not about to be restarted."""

OPTIONS = (
    *("IdentitiesOnly=yes", "IdentityAgent=none", "BatchMode=yes", "LogLevel=ERROR"),
    # A guest's host key does not outlast its boot, and its address never leaves the machine.
    *("StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "GlobalKnownHostsFile=/dev/null"),
    # An idle session must notice a failover, and outlast a pause of up to ten minutes.
    *("ServerAliveInterval=5", "ServerAliveCountMax=120"),
    # The default of newer clients takes an emulated processor much longer.
    "KexAlgorithms=^curve25519-sha256",
)


@dataclass(frozen=True, slots=True)
class SshTarget:
    """A guest's ssh server. Clients must run in the network namespace `namespace`, if set."""

    address: str
    port: int
    key: Path
    namespace: str

    def argv(self, *command: str, user: str = "root", tty: bool = False) -> list[str]:
        """Return the command line of ssh. Without `command` it opens a shell.

        A single word is a command line for the guest's shell. Several words arrive unchanged.
        """
        key = str(self.key).replace("%", "%%").replace("\\", "\\\\").replace('"', '\\"')
        options = (f'IdentityFile="{key}"', *OPTIONS)
        return [
            *("ssh", "-F", "/dev/null", "-p", str(self.port), "-l", user),
            *(word for option in options for word in ("-o", option)),
            *(("-tt",) if tty else ()),
            *("--", self.address),
            *(command if len(command) < 2 else [shlex.join(command)]),
        ]


def check_reachable(row: Vm) -> None:
    """Raise LabError unless the API's `row` is that of a Linux VM that runs or is about to."""
    name = row["name"]
    if row.get("guest") != "linux":
        raise LabError(
            f"VM {name!r} has a synthetic guest, without a shell: create a Linux VM",
            remedies=(NEW_LINUX_VM,),
        )
    if not row["address"]:
        raise LabError(
            f"VM {name!r} has no address: Linux guests are reachable only in labs of hvlab up or "
            "docker compose up that have a client network"
        )
    if is_off(row):
        reason = f" ({row['reason']})" if row.get("reason") else ""
        raise LabError(
            f"VM {name!r} is {row['state']}{reason}: start it with {advise('vm start', name)}"
        )


def is_off(row: Vm) -> bool:
    """Return whether the VM does not run, and will not until somebody starts it."""
    return bool(row["state"] in ("Offline", "Failed") and row["wish"] == "off")


async def wait_for_ssh(
    record: LabRecord | Path,
    url: str,
    vm: str,
    timeout_s: float = BOOT_TIMEOUT_S,
    note: Callable[[str], None] = lambda line: None,
    cluster: str = "",
) -> SshTarget:
    """Wait until the guest's ssh server answers. Raises LabError.

    In a container, `record` is the VM switch's folder.
    """
    api = Api(url, timeout_s=10.0).for_cluster(cluster)
    check_reachable(row := await api.vm(vm))
    if shutil.which("ssh") is None:
        raise LabError(f"ssh is not installed: {INSTALL_SSH}")
    address = row["address"]
    port = by_guest_port(row["ports"])[SERVICES["ssh"]]
    if isinstance(record, Path):
        folder, namespace, log = record, "", "docker compose logs console"
    else:
        folder, namespace = record.state_dir, (await find_access(record, url, vm, cluster)).host
        log = advise("logs", VM_SWITCH)
    target = SshTarget(address, port, ensure_key(folder), namespace)
    loop = asyncio.get_running_loop()
    began = healthy_at = loop.time()
    has_noted = False
    probe: asyncio.Task[bool] | None = None
    try:
        # One probe at a time: OpenSSH starts a process for each, which slows down all the others.
        while loop.time() < began + timeout_s:
            if probe is None or (probe.done() and not probe.result()):
                within_s = probe_timeout_s(row.get("uptime_s") or 0.0, loop.time() - began)
                probe = loop.create_task(_has_banner(target, within_s))
            await asyncio.wait([probe], timeout=PROBE_INTERVAL_S)
            if probe.done() and probe.result():
                return target
            check_reachable(row := await api.vm(vm))
            if row["state"] != "Failed":
                healthy_at = loop.time()
            elif loop.time() > healthy_at + FAILED_TIMEOUT_S:
                raise LabError(f"VM {vm!r} has failed: {row['reason']}")
            if not has_noted and loop.time() > began + NOTE_AFTER_S:
                has_noted = True
                note(f"Waiting for the ssh server of {row['name']}...")
    finally:
        if probe is not None:
            probe.cancel()
            await asyncio.gather(probe, return_exceptions=True)
    reason = f": {row['reason']}" if row.get("reason") else ""
    raise LabError(
        f"VM {vm!r} ({row['state']}{reason}) did not answer ssh at {address}:{port} within "
        f"{timeout_s:g} s: see {advise('vm console', vm)} and {log}, or raise --timeout"
    )


def probe_timeout_s(uptime_s: float, waited_s: float) -> float:
    """Return how long a probe waits for the server's greeting.

    It is short during a boot, whose end TCP retries too slowly to notice. It grows without limit,
    because a busy guest needs time to answer.
    """
    return max(1.0, min(uptime_s / 4, 5.0), waited_s / 4)


async def _has_banner(target: SshTarget, within_s: float) -> bool:
    """Return whether an ssh server greets. A forwarded port accepts before the guest listens."""
    loop = asyncio.get_running_loop()
    with contextlib.suppress(OSError), run_in_namespace(target.namespace, socket.socket) as sock:
        sock.setblocking(False)
        async with timeouts.timeout(within_s):
            await loop.sock_connect(sock, (target.address, target.port))
            if (await loop.sock_recv(sock, 255)).startswith(b"SSH-"):
                return True
    await asyncio.sleep(PROBE_INTERVAL_S)
    return False
