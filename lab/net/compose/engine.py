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

from lab.common.errors import LabError
from lab.net.compose.docker import check_capabilities, is_engine_running, run_command, succeeds
from lab.process.home import locked
from lab.process.interrupts import interrupt_on_termination, uninterrupted
from lab.process.namespaces import enter, run_in_namespace

PACKAGES = ("docker.io", "docker-compose")
FOLDER_PREFIX, LOCK, PID = "hvlab-engine-", "lock", "pid"
"""A private engine keeps its state in a folder with this prefix; its parent holds the lock."""

READY_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 60.0
POLL_INTERVAL_S = 0.1
HOST_PATHS = (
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
    def command_prefix(self) -> tuple[str, ...]:
        return ("nsenter", f"--net={self.network}") if self.network else ()


def install() -> None:
    """Install Debian's Docker packages. Under systemd this also starts the engine."""
    if os.geteuid() != 0 or not Path("/etc/debian_version").exists():
        raise LabError(
            "no container engine is running: start one, or run as root on Debian to have one "
            "installed"
        )
    apt = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]
    run_command([*apt, "update"])
    run_command([*apt, "install", "-y", "--no-install-recommends", *PACKAGES])


def is_installed() -> bool:
    return all(map(shutil.which, ("dockerd", "docker", "nsenter"))) and (
        shutil.which("docker-compose") is not None or succeeds("docker", "compose", "version")
    )


@contextlib.contextmanager
def ready_engine(note: Callable[[str], None]) -> Iterator[None]:
    """Provide an engine: the running one, or a private one for this context.

    With a private engine, the caller enters its network namespace and stays there.
    """
    check_capabilities()
    with contextlib.ExitStack() as stack:
        if not is_engine_running():
            if not is_installed():
                raise LabError(
                    "no container engine is running or installed: on Debian, run apt-get install "
                    f"{' '.join(PACKAGES)}, or use --fabric netns"
                )
            note("no container engine is running: starting a temporary one")
            stack.enter_context(interrupt_on_termination())
            engine = stack.enter_context(private_engine())
            os.environ.update(engine.env)
            enter(engine.network)
        yield


@contextlib.contextmanager
def private_engine() -> Iterator[Engine]:
    """Run a private engine for the duration of the context, then remove all its state."""
    folder = Path(tempfile.mkdtemp(prefix=FOLDER_PREFIX))
    with locked(folder / LOCK):
        try:
            with _run_engine(folder) as engine:
                yield engine
        finally:
            with uninterrupted():
                shutil.rmtree(folder, ignore_errors=True)


def clear() -> int:
    """Remove the state of private engines whose parent was killed; return how many there were."""
    return sum(map(_clear, Path(tempfile.gettempdir()).glob(f"{FOLDER_PREFIX}*")))


def _clear(folder: Path) -> bool:
    """Remove `folder` if it is this user's and unlocked; return whether it was."""
    try:
        if folder.stat().st_uid != os.geteuid() or not (folder / LOCK).is_file():
            return False
    except FileNotFoundError:  # its engine has just ended
        return False
    with locked(folder / LOCK, wait=False) as is_orphaned:
        if is_orphaned:
            _wait_for_exit(folder)
            shutil.rmtree(folder, ignore_errors=True)
    return is_orphaned


def _wait_for_exit(folder: Path) -> None:
    """Wait for an orphaned engine to stop its containers and exit; kill it on timeout.

    The kernel sent it SIGTERM when its parent died.
    """
    deadline = time.monotonic() + STOP_TIMEOUT_S
    with contextlib.suppress(OSError, ValueError):  # it has exited or never started
        pid = int((folder / PID).read_text(encoding="ascii"))
        while str(folder).encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
            if time.monotonic() >= deadline:
                os.kill(pid, signal.SIGKILL)
            time.sleep(POLL_INTERVAL_S)


@contextlib.contextmanager
def _run_engine(folder: Path) -> Iterator[Engine]:
    socket, log = f"unix://{folder}/docker.sock", folder / "dockerd.log"
    argv = [
        # If this process is killed, the engine gets SIGTERM and shuts down cleanly.
        *("setpriv", "--pdeathsig", "TERM", "unshare", "--net", "--mount", "dockerd"),
        *("--host", socket, "--data-root", f"{folder}/data", "--exec-root", f"{folder}/exec"),
        *("--pidfile", f"{folder}/{PID}", "--userland-proxy=false", "--bip", "10.90.0.1/24"),
        *("--default-address-pool", "base=10.91.0.0/16,size=24"),
    ]
    if not Path("/run/systemd/system").exists():
        # Under one parent, all containers together get the CPU share of a single session.
        argv += ["--cgroup-parent", "/"]
    new = [path for path in HOST_PATHS if not path.exists()]
    with log.open("wb") as out:
        dockerd = subprocess.Popen(
            argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True
        )
    try:
        env = {**os.environ, "DOCKER_HOST": socket}
        _wait_until_ready(dockerd, socket, log)
        network = f"/proc/{dockerd.pid}/ns/net"
        run_in_namespace(network, _loopback_up)
        yield Engine(env, network)
    finally:
        with uninterrupted():
            _stop(dockerd)
            for path in new:
                _remove(path)


def _loopback_up() -> None:
    from pyroute2 import IPRoute

    with IPRoute() as kernel:
        (index,) = kernel.link_lookup(ifname="lo")
        kernel.link("set", index=index, state="up")


def _wait_until_ready(dockerd: "subprocess.Popen[bytes]", socket: str, log: Path) -> None:
    deadline = time.monotonic() + READY_TIMEOUT_S
    while not succeeds("docker", "--host", socket, "version"):
        if dockerd.poll() is not None or time.monotonic() >= deadline:
            last = log.read_text(errors="replace").strip().splitlines()[-1:]
            raise LabError(f"the container engine failed to start: {' '.join(last)}")
        time.sleep(POLL_INTERVAL_S)


def _stop(dockerd: "subprocess.Popen[bytes]") -> None:
    dockerd.terminate()
    try:
        dockerd.wait(STOP_TIMEOUT_S)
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
