"""Run an etcd cluster for a lab: one process and data directory per member, on loopback."""

import os
import shutil
import socket
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.process.procfs import Process, is_running

SYSTEM_FOLDERS = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"
"""These come before the PATH, so that the etcd which wrote a kept lab's data also opens it."""

INSTALL_REMEDY = "install the Debian package etcd-server, or put etcd on the PATH"
POLL_INTERVAL_S = 0.02
HEARTBEAT_INTERVAL_MS, ELECTION_TIMEOUT_MS = 50, 500
"""Half of etcd's defaults.

After etcd's leader dies, a lease is renewed within 1.1 s instead of 2.1 s, which could cost a
coordinator its 3 s lease and thus its term.
"""

COMPACT_AFTER_REVISIONS = 20_000
"""Older revisions are compacted so that a long-running lab does not fill the disk."""

SNAPSHOT_ENTRIES = 1000
"""etcd keeps all Raft entries since its last snapshot in memory, by default up to 100,000."""


@dataclass(frozen=True, slots=True)
class Member:
    """An etcd member with its client and peer addresses."""

    name: str
    client: str
    peer: str
    more_hosts: tuple[str, ...] = ()
    """Its IP addresses on other networks, where it has the same two ports."""

    @property
    def clients(self) -> tuple[str, ...]:
        return self._on_all_hosts(self.client)

    @property
    def peers(self) -> tuple[str, ...]:
        return self._on_all_hosts(self.peer)

    def _on_all_hosts(self, address: str) -> tuple[str, ...]:
        port = address.rpartition(":")[2]
        return (address, *(f"{host}:{port}" for host in self.more_hosts))

    @property
    def url(self) -> str:
        return f"http://{self.client}"


def installed_executable(system_folders: str = SYSTEM_FOLDERS) -> str | None:
    """Return the path of the system's etcd, or else of one on the PATH."""
    folders = f"{system_folders}:{os.environ.get('PATH', os.defpath)}"
    executable = shutil.which("etcd", path=folders)
    return executable and str(Path(executable).absolute())


def find_executable() -> str:
    """Return the path of etcd, or raise LabError with installation instructions."""
    executable = installed_executable()
    if executable is None:
        raise LabError(f"etcd is not installed: {INSTALL_REMEDY}")
    return executable


def allocate_members(count: int, host: str) -> tuple[Member, ...]:
    """Return `count` members on free ports of `host`."""
    ports = iter(_free_ports(host, 2 * count))
    return tuple(
        Member(f"e{number}", f"{host}:{next(ports)}", f"{host}:{next(ports)}")
        for number in range(1, count + 1)
    )


def recorded_members(command_line: Sequence[str], host: str) -> tuple[Member, ...]:
    """Return the members that a member's command line names, with new client ports on `host`.

    The peer addresses cannot change, because each member has them in its data directory.
    """
    cluster = command_line[command_line.index("--initial-cluster") + 1]
    peers = dict(entry.split("=http://") for entry in cluster.split(","))
    free = (f"{host}:{port}" for port in _free_ports(host, 2 * len(peers)))
    clients = (address for address in free if address not in peers.values())
    return tuple(Member(name, next(clients), peer) for name, peer in peers.items())


def argv(
    member: Member, all_members: Sequence[Member], data_dir: Path, token: str
) -> tuple[str, ...]:
    """Return the command line that starts or restarts `member`."""
    return (find_executable(), *options(member, all_members, data_dir, token))


def owner_only_argv(
    member: Member,
    all_members: Sequence[Member],
    data_dir: Path,
    token: str,
    trusted: Sequence[str] = (),
) -> tuple[str, ...]:
    """Like `argv`, but behind a proxy that admits the owner, root and the addresses `trusted`.

    The member advertises the same addresses, so its data directory needs no change.
    """
    command, forwards = list(argv(member, all_members, data_dir, token)), []
    for kind, address in (("peer", member.peer), ("client", member.client)):
        name = f"{member.name}-{kind}:0"  # etcd demands the form HOST:PORT
        command[command.index(f"--listen-{kind}-urls") + 1] = f"unix://{name}"
        forwards += ["--forward", f"{address}={name}"]
    return (
        *(sys.executable, "-m", "lab.deploy.etcd_proxy", "--folder", str(data_dir.parent)),
        *forwards,
        *(word for address in trusted for word in ("--trust", address)),
        *("--", *command),
    )


def options(
    member: Member, all_members: Sequence[Member], data_dir: Path, token: str
) -> tuple[str, ...]:
    """Return the command-line options of `member`, without the executable."""
    peers = ",".join(f"{other.name}=http://{peer}" for other in all_members for peer in other.peers)
    client_urls = ",".join(f"http://{address}" for address in member.clients)
    peer_urls = ",".join(f"http://{address}" for address in member.peers)
    return (
        *("--name", member.name, "--data-dir", str(data_dir)),
        *("--listen-client-urls", client_urls, "--advertise-client-urls", client_urls),
        *("--listen-peer-urls", peer_urls),
        *("--initial-advertise-peer-urls", peer_urls),
        *("--initial-cluster", peers, "--initial-cluster-token", token),
        *("--initial-cluster-state", "new", "--pre-vote"),
        *(
            "--heartbeat-interval",
            str(HEARTBEAT_INTERVAL_MS),
            "--election-timeout",
            str(ELECTION_TIMEOUT_MS),
        ),
        *("--auto-compaction-mode", "revision"),
        *("--auto-compaction-retention", str(COMPACT_AFTER_REVISIONS)),
        *("--snapshot-count", str(SNAPSHOT_ENTRIES)),
        *("--logger", "zap", "--log-level", "warn", "--log-outputs", "stderr"),
    )


async def until_healthy(
    url: str, within_s: float, process: Process | None = None, log: Path | None = None
) -> None:
    """Wait until the member responds and has a leader. Raise LabError if it exits or times out."""
    import aiohttp  # deferred: slow to import, and few labs have etcd

    where = "" if log is None else f" (log: {log})"
    timeout = aiohttp.ClientTimeout(total=1.0)
    async with aiohttp.ClientSession(timeout=timeout) as http:
        async for _ in Poll(within_s, POLL_INTERVAL_S):
            if process is not None and not is_running(process):
                raise LabError(f"etcd at {url} exited before it was ready{where}")
            try:
                async with http.get(f"{url}/health") as response:
                    health = await response.json(content_type=None)
                    if response.status == 200 and health["health"] == "true":
                        return
            except (aiohttp.ClientError, OSError, ValueError, KeyError, TypeError):
                pass  # not ready yet; retry
    raise LabError(f"etcd at {url} has no leader after {within_s:g} s{where}")


def _free_ports(host: str, count: int) -> list[int]:
    """Return free ports. All stay bound until the last is chosen, so they are distinct."""
    sockets = [socket.socket() for _ in range(count)]
    try:
        for sock in sockets:
            sock.bind((host, 0))
        return [int(sock.getsockname()[1]) for sock in sockets]
    finally:
        for sock in sockets:
            sock.close()
