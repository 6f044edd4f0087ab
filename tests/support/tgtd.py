"""Run Debian's tgtd, a third-party iSCSI target, in the foreground."""

import os
import shutil
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from protocol.iscsi.chap import Credentials
from tests.support.polling import attempts

TARGET = "iqn.2026-01.test:disks"
TRIES = 20
READY_S = 5.0


def find_executable(name: str) -> str:
    """Return the path of `name`, also searching the sbin directories. Raise FileNotFoundError."""
    executable = shutil.which(name, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin")
    if executable is None:
        raise FileNotFoundError(f"{name} is not installed: install the Debian package tgt.")
    return executable


@dataclass(slots=True)
class Tgtd:
    """A running tgtd."""

    process: subprocess.Popen[bytes]
    ports: tuple[int, ...]
    environment: dict[str, str]
    control: int

    def tgtadm(self, *args: str) -> str:
        """Run `tgtadm` with these arguments and return its output."""
        command = [find_executable("tgtadm"), "-C", str(self.control), "--lld", "iscsi", *args]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"{' '.join(command)}: {done.stderr.strip()}")
        return done.stdout

    def kill(self) -> None:
        """Kill tgtd, which ignores SIGTERM while it has targets."""
        self.process.kill()
        self.process.wait()


def free_ports(count: int) -> tuple[int, ...]:
    """Return ports that were just free; tgtd cannot choose one itself."""
    socks = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = tuple(sock.getsockname()[1] for sock in socks)
    for sock in socks:
        sock.close()
    return ports


def _start(folder: Path, portals: int) -> Tgtd:
    for attempt in range(TRIES):
        ports = free_ports(portals)
        control = 1 + (os.getpid() * 31 + attempt) % 30000
        environment = {**os.environ, "TGT_IPC_SOCKET": str(folder / f"ipc{attempt}")}
        args = [find_executable("tgtd"), "-f", "-C", str(control), "--iscsi"]
        args.append(",".join(f"portal=127.0.0.1:{port}" for port in ports))
        with (folder / f"tgtd{attempt}.log").open("wb") as log:
            process = subprocess.Popen(args, env=environment, stdout=log, stderr=log)
        tgtd = Tgtd(process, ports, environment, control)
        if _is_listening(tgtd):
            return tgtd
        tgtd.kill()
    raise RuntimeError(f"tgtd did not listen in {TRIES} tries")


def _is_listening(tgtd: Tgtd) -> bool:
    """Return whether tgtd lists all its portals. It only logs a failed bind."""
    for _ in attempts(READY_S):
        if tgtd.process.poll() is not None:
            break
        with suppress(RuntimeError):
            shown = tgtd.tgtadm("--op", "show", "--mode", "portal")
            return all(f":{port}," in shown for port in tgtd.ports)
    return False


@contextmanager
def tgtd(
    folder: Path,
    lun_bytes: Sequence[int],
    portals: int = 1,
    credentials: Credentials | None = None,
    digests: str = "",
) -> Iterator[Tgtd]:
    """Run a target with LUNs of these sizes, numbered from 1 (LUN 0 is the controller)."""
    running = _start(folder, portals)
    try:
        target = ("--mode", "target", "--tid", "1")
        running.tgtadm("--op", "new", *target, "-T", TARGET)
        for number, size in enumerate(lun_bytes, 1):
            path = folder / f"lun{number}"
            with path.open("wb") as file:
                file.truncate(size)
            unit = ("--mode", "logicalunit", "--tid", "1", "--lun", str(number))
            running.tgtadm("--op", "new", *unit, "-b", str(path))
        if digests:
            for name in ("HeaderDigest", "DataDigest"):
                running.tgtadm("--op", "update", *target, "--name", name, "--value", digests)
        if credentials is not None:
            account = ("--mode", "account", "--user", credentials.name)
            running.tgtadm("--op", "new", *account, "--password", credentials.secret.decode())
            running.tgtadm("--op", "bind", *account, "--tid", "1")
        running.tgtadm("--op", "bind", *target, "-I", "ALL")
        yield running
    finally:
        running.kill()
