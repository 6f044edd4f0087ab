"""A private container engine, started in new network and mount namespaces if none is running.

Its interfaces, packet filters and mounts disappear with it, and the host's are never touched. Its
published ports are therefore reachable only from inside its network namespace.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from lab.containers import image
from lab.containers.docker import runs_here, said, works
from lab.containers.fabric import check_rights
from lab.errors import LabError
from lab.home import locked
from lab.netns.entering import enter, inside
from lab.process.interrupts import ending_as_by_ctrl_c, uninterrupted

PACKAGES = ("docker.io", "docker-compose")
FOLDERS, LOCK, PID = "hvlab-engine-", "lock", "pid"
"""A private engine keeps its state in a folder with this prefix; its parent holds the lock."""

READY_WITHIN_S = 30.0
END_WITHIN_S = 60.0
LOOK_EVERY_S = 0.1
TRACES = (
    *map(Path, ("/etc/docker", "/run/docker", "/run/containerd", "/sys/fs/cgroup/docker")),
    *(path / "docker" for path in sorted(Path("/sys/fs/cgroup").glob("*/"))),
)
"""Paths that an engine creates outside its own folders."""


@dataclass(frozen=True, slots=True)
class Engine:
    """How to reach an engine: `env` for the docker CLI, a command prefix for its published
    ports.
    """

    env: dict[str, str]
    network: str = ""
    """The network namespace of the published ports; empty for the current one."""

    @property
    def inside(self) -> tuple[str, ...]:
        return ("nsenter", f"--net={self.network}") if self.network else ()


def install() -> None:
    """Install Debian's Docker packages. Under systemd this also starts the engine."""
    if os.geteuid() != 0 or not Path("/etc/debian_version").exists():
        raise LabError(
            "no container engine is running: start one, or run as root on Debian to have one "
            "installed"
        )
    apt = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]
    said([*apt, "update"])
    said([*apt, "install", "-y", "--no-install-recommends", *PACKAGES])


def is_installed() -> bool:
    return all(map(shutil.which, ("dockerd", "docker", "nsenter"))) and (
        shutil.which("docker-compose") is not None or works("docker", "compose", "version")
    )


@contextlib.contextmanager
def ready_engine(note: Callable[[str], None]) -> Iterator[None]:
    """Provide an engine with our image: the running one, or a private one for this context.

    With a private engine, the caller enters its network namespace and stays there.
    """
    check_rights()
    with contextlib.ExitStack() as stack:
        if not runs_here():
            if not is_installed():
                raise LabError(
                    "no container engine is running or installed: on Debian, run apt-get install "
                    f"{' '.join(PACKAGES)}, or use --fabric netns"
                )
            note("no container engine is running: starting a temporary one")
            stack.enter_context(ending_as_by_ctrl_c())
            found = stack.enter_context(own_engine())
            os.environ.update(found.env)
            enter(found.network)
        image.provide(note)
        yield


@contextlib.contextmanager
def own_engine() -> Iterator[Engine]:
    """Run a private engine for the duration of the context, then remove all its state."""
    folder = Path(tempfile.mkdtemp(prefix=FOLDERS))
    with locked(folder / LOCK):
        try:
            with _engine_in(folder) as found:
                yield found
        finally:
            with uninterrupted():
                shutil.rmtree(folder, ignore_errors=True)


def clear() -> int:
    """Remove the state of private engines whose parent was killed; return how many there were."""
    return sum(map(_clear, Path(tempfile.gettempdir()).glob(f"{FOLDERS}*")))


def _clear(folder: Path) -> bool:
    """Remove `folder` if it is this user's and unlocked; return whether it was."""
    if not (folder / LOCK).is_file() or folder.stat().st_uid != os.geteuid():
        return False
    with locked(folder / LOCK, wait=False) as was_left:
        if was_left:
            _until_ended(folder)
            shutil.rmtree(folder, ignore_errors=True)
    return was_left


def _until_ended(folder: Path) -> None:
    """Wait for an orphaned engine to stop its containers and exit; kill it on timeout.

    The kernel sent it SIGTERM when its parent died.
    """
    give_up_at = time.monotonic() + END_WITHIN_S
    with contextlib.suppress(OSError, ValueError):  # it has exited or never started
        pid = int((folder / PID).read_text(encoding="ascii"))
        while str(folder).encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
            if time.monotonic() >= give_up_at:
                os.kill(pid, signal.SIGKILL)
            time.sleep(LOOK_EVERY_S)


@contextlib.contextmanager
def _engine_in(folder: Path) -> Iterator[Engine]:
    socket, log = f"unix://{folder}/docker.sock", folder / "dockerd.log"
    argv = [
        # If this process is killed, the engine gets SIGTERM and shuts down cleanly.
        *("setpriv", "--pdeathsig", "TERM", "unshare", "--net", "--mount", "dockerd"),
        *("--host", socket, "--data-root", f"{folder}/data", "--exec-root", f"{folder}/exec"),
        *("--pidfile", f"{folder}/{PID}", "--userland-proxy=false", "--bip", "10.90.0.1/24"),
        *("--default-address-pool", "base=10.91.0.0/16,size=24"),
    ]
    new = [path for path in TRACES if not path.exists()]
    with log.open("wb") as out:
        dockerd = subprocess.Popen(
            argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True
        )
    try:
        env = {**os.environ, "DOCKER_HOST": socket}
        _until_ready(dockerd, socket, log)
        network = f"/proc/{dockerd.pid}/ns/net"
        inside(network, _loopback_up)
        yield Engine(env, network)
    finally:
        with uninterrupted():
            _end(dockerd)
            for path in new:
                _remove(path)


def _loopback_up() -> None:
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        (index,) = kernel.link_lookup(ifname="lo")
        kernel.link("set", index=index, state="up")


def _until_ready(dockerd: "subprocess.Popen[bytes]", socket: str, log: Path) -> None:
    give_up_at = time.monotonic() + READY_WITHIN_S
    while not works("docker", "--host", socket, "version"):
        if dockerd.poll() is not None or time.monotonic() >= give_up_at:
            last = log.read_text(errors="replace").strip().splitlines()[-1:]
            raise LabError(f"the container engine failed to start: {' '.join(last)}")
        time.sleep(LOOK_EVERY_S)


def _end(dockerd: "subprocess.Popen[bytes]") -> None:
    dockerd.terminate()
    try:
        dockerd.wait(END_WITHIN_S)
    except subprocess.TimeoutExpired:
        os.killpg(dockerd.pid, signal.SIGKILL)
        dockerd.wait()


def _remove(path: Path) -> None:
    """Remove a folder tree. A cgroup takes only rmdir, since its files cannot be deleted."""
    if path.is_relative_to("/sys"):
        with contextlib.suppress(OSError):
            path.rmdir()
    else:
        shutil.rmtree(path, ignore_errors=True)
