"""The launcher's side of the fork server, which starts programs from pre-imported processes.

Forking is about a hundred times faster than importing a program. A lab of sixteen nodes therefore
starts nearly as fast as one of two, and a second lab much faster than the first. A forked program
is an ordinary process in a session of its own, with its launcher's environment. It does not depend
on the server. If no server answers, the launcher starts the program directly.

One server serves the process that started it and all of that process's descendants, such as the
`hvlab power` that a rehearsed script runs. It listens on one abstract Unix socket for each program,
forks at each connection, and leaves the rest to the child (see `lab.process.fork_server_main`):

    launcher -> child    a `Request` as JSON, with the descriptors that it names
    child -> launcher    {"pid": ..., "start_time": ...}
    server -> launcher   {"exit_code": ...}, once the child has exited

So the server never holds a lab's data, and a launcher that gets no pid has started nothing.
"""

import contextlib
import hashlib
import json
import math
import os
import resource
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypedDict

from protocol.io.kernel import peer_credentials
from protocol.io.packages import FORK_SERVER_NAME, FORK_SERVER_VARIABLE, ROOT, child_environment

PROGRAM_GROUPS = (
    ("coordinator", "lab.net.relay.io.command"),
    ("agent", "san"),
    (
        "lab",
        "lab.commands.client_holder",
        "lab.commands.observers",
        "lab.commands.port_forward",
        "lab.deploy.etcd_proxy",
        "windows.winrm",
    ),
)
"""The programs of a group use the same libraries, and are forked from one process."""

PROGRAMS = tuple(program for group in PROGRAM_GROUPS for program in group)

REQUEST_BYTES_MAX = 128 * 1024
DESCRIPTORS_MAX = 16
TITLE_BYTES_MAX = 8 * 1024
ENVIRONMENT_SPARE_BYTES = 16 * 1024
REPLY_TIMEOUT_S = 60.0
"""The first reply waits for the server's imports, perhaps on a busy machine."""

ORPHAN_POLL_INTERVAL_S = 0.01
UNKNOWN_EXIT_CODE = 255
"""That of a program that has outlived its server. ssh uses it for a lost connection too."""

STARTUP_VARIABLES = ("PYTHON", "LANG", "LC_", "TZ", "LD_", "MALLOC_", "GLIBC_", "OPENSSL_")
"""Prefixes of the variables that the interpreter and its libraries read only when they load."""

NAMESPACES = ("user", "mnt", "pid", "net", "uts", "ipc")
STATUS_FIELDS = ("Uid", "Gid", "Groups", "Cap", "NoNewPrivs", "Seccomp", "Cpus_allowed")
LIMITS = (
    resource.RLIMIT_AS,
    resource.RLIMIT_CPU,
    resource.RLIMIT_DATA,
    resource.RLIMIT_FSIZE,
    resource.RLIMIT_MEMLOCK,
    resource.RLIMIT_NPROC,
    resource.RLIMIT_RTPRIO,
)
OWN_THREAD = Path("/proc/thread-self")


class Request(TypedDict):
    argv: Sequence[str]
    environment: dict[str, str]
    folder: str
    umask: int
    open_files_max: int
    """The soft limit, which pwsh and others raise for themselves."""

    descriptors: list[int]
    """The numbers that the attached descriptors get. One more is a network namespace to enter."""


class ForkedProcess:
    """A child of the server, with the methods of `subprocess.Popen` that wait for it."""

    def __init__(self, link: socket.socket, pid: int, start_time: int) -> None:
        self.pid = pid
        self.start_time = start_time
        self._link = link
        self._exit_code: int | None = None
        self._lock = threading.Lock()

    def detach(self) -> None:
        """Stop listening for the exit code. Call either this or `wait`."""
        self._link.close()

    def poll(self) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.wait(0)
        return None

    def wait(self, timeout: float | None = None) -> int:
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        if self._lock.acquire(timeout=-1 if timeout is None else timeout):
            try:
                if self._exit_code is None:
                    self._exit_code = self._read_exit_code(deadline)
            finally:
                self._lock.release()
        if self._exit_code is None:
            raise subprocess.TimeoutExpired(f"process {self.pid}", timeout or 0)
        return self._exit_code

    def _read_exit_code(self, deadline: float) -> int | None:
        poll = select.poll()
        poll.register(self._link, select.POLLIN)
        left_s = max(0.0, deadline - time.monotonic())
        if not poll.poll(None if left_s == math.inf else left_s * 1000):
            return None
        exit_code: int | None = _receive(self._link).get("exit_code")
        while exit_code is None and self._is_running():  # the server has ended first
            if time.monotonic() >= deadline:
                return None
            time.sleep(ORPHAN_POLL_INTERVAL_S)
        self._link.close()
        return UNKNOWN_EXIT_CODE if exit_code is None else exit_code

    def _is_running(self) -> bool:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{self.pid}/stat").read_bytes().rpartition(b")")[2].split()
            state = fields[0]
            start_time = int(fields[19])  # differs if the pid has been reused
            return state not in (b"Z", b"X") and start_time == self.start_time
        return False


@dataclass(slots=True)
class _OwnServer:
    process: "subprocess.Popen[bytes]"
    users: int = 0


_own_servers: dict[str, _OwnServer] = {}
"""The servers that this process has started, by the prefix of their addresses."""

_own_servers_lock = threading.Lock()


@contextlib.contextmanager
def hold_fork_server(environment: Mapping[str, str]) -> Iterator[None]:
    """Have a server for children with this environment, unless another process provides one.

    It exits when its last context here ends, or this process, however that ends. Its programs keep
    running.
    """
    prefix = _address_prefix(environment)
    with _own_servers_lock:
        if prefix not in _own_servers and (process := _start_server(prefix, environment)):
            _own_servers[prefix] = _OwnServer(process)
        if server := _own_servers.get(prefix):
            server.users += 1
    try:
        yield
    finally:
        if server is not None:
            _release(prefix, server)


def _release(prefix: str, server: _OwnServer) -> None:
    with _own_servers_lock:
        server.users -= 1
        if not server.users:
            del _own_servers[prefix]
            with contextlib.suppress(ProcessLookupError):
                os.killpg(server.process.pid, signal.SIGKILL)
            server.process.communicate()


def use_fork_server() -> contextlib.AbstractContextManager[None]:
    """As `hold_fork_server`, for this process and all that inherit its environment."""
    os.environ[FORK_SERVER_VARIABLE] = FORK_SERVER_NAME
    return hold_fork_server(child_environment())


def try_fork(
    argv: Sequence[str],
    environment: Mapping[str, str],
    descriptors: Mapping[int, int],
    *,
    folder: Path | None = None,
    namespace: int | None = None,
) -> ForkedProcess | None:
    """Fork `argv`. Return None if it must be spawned directly.

    `descriptors` maps the child's descriptors, 0 to 2 among them, to ours. `folder` is its working
    folder, by default ours, and `namespace` a descriptor of its network namespace.
    """
    if tuple(argv[:2]) != (sys.executable, "-m") or argv[2] not in PROGRAMS:
        return None
    attached = [*descriptors.values(), *(() if namespace is None else (namespace,))]
    with contextlib.suppress(OSError), contextlib.ExitStack() as opened:
        request = Request(
            argv=argv,
            environment=dict(environment),
            folder=str(folder or Path.cwd()),
            umask=int(_status_lines("Umask")[0].split()[1], 8),
            open_files_max=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            descriptors=list(descriptors),
        )
        message = json.dumps(request).encode()
        if len(message) > REQUEST_BYTES_MAX:
            return None
        link = opened.enter_context(_new_socket())
        link.settimeout(REPLY_TIMEOUT_S)
        link.connect(_address_prefix(environment) + argv[2])
        if is_same_user(link):  # anybody may take the address of a server that has died
            socket.send_fds(link, [message], attached)
            if "pid" in (reply := _read_reply(link)):
                opened.pop_all()
                return ForkedProcess(link, reply["pid"], reply["start_time"])
    return None


def is_same_user(link: socket.socket) -> bool:
    """Return whether the peer runs as our user. An abstract socket has no permissions."""
    _pid, user = peer_credentials(link)
    return user == os.geteuid()


def _receive(link: socket.socket) -> dict[str, Any]:
    message: dict[str, Any] = json.loads(link.recv(REQUEST_BYTES_MAX) or b"{}")
    return message


def _read_reply(link: socket.socket) -> dict[str, Any]:
    try:
        return _receive(link)
    except TimeoutError:
        link.shutdown(socket.SHUT_RD)  # a child that cannot reply exits
        return _receive(link)


def _start_server(prefix: str, children: Mapping[str, str]) -> "subprocess.Popen[bytes] | None":
    """Start a server, or return None if its addresses are taken."""
    with contextlib.ExitStack() as opened:
        listeners = [opened.enter_context(_new_socket()) for _ in PROGRAMS]
        try:
            for program, listener in zip(PROGRAMS, listeners, strict=True):
                listener.bind(prefix + program)
                listener.listen()
        except OSError:
            return None
        descriptors = [listener.fileno() for listener in listeners]
        # A lab's settings and tokens come with each request. The spaces reserve memory for the
        # command line and the environment that a child shows in /proc.
        environment = {
            name: value
            for name, value in children.items()
            if name == FORK_SERVER_VARIABLE or not name.startswith("HVLAB_")
        }
        environment["HVLAB_RESERVED"] = " " * ENVIRONMENT_SPARE_BYTES
        arguments = (*map(str, descriptors), " " * TITLE_BYTES_MAX)
        return subprocess.Popen(
            [sys.executable, "-m", "lab.process.fork_server_main", *arguments],
            stdin=subprocess.PIPE,  # the server exits when this closes
            stdout=subprocess.PIPE,  # closes when all of its processes have exited
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            cwd=ROOT,
            env=environment,
            pass_fds=descriptors,
        )


def _new_socket() -> socket.socket:
    return socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)


def _address_prefix(environment: Mapping[str, str]) -> str:
    """Return where a server listens whose children are as if this process had started them."""
    state = repr((environment.get(FORK_SERVER_VARIABLE), _inherited_state(environment)))
    return f"\0hvlab/{hashlib.sha256(state.encode()).hexdigest()[:32]}/"


def _status_lines(fields: str | tuple[str, ...]) -> list[str]:
    lines = (OWN_THREAD / "status").read_text(encoding="utf-8", errors="replace").splitlines()
    return [line for line in lines if line.startswith(fields)]


def _inherited_state(environment: Mapping[str, str]) -> list[object]:
    """Return what a child inherits from its parent, and a request cannot give it."""
    own = OWN_THREAD
    return [
        Path(sys.executable).parent,
        sorted(item for item in environment.items() if item[0].startswith(STARTUP_VARIABLES)),
        _status_lines(STATUS_FIELDS),
        [path.readlink() for name in NAMESPACES if (path := own / "ns" / name).is_symlink()],
        (own / "cgroup").read_bytes() if (own / "cgroup").exists() else b"",
        [resource.getrlimit(limit) for limit in LIMITS],
        resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        os.getpriority(os.PRIO_PROCESS, 0),
        os.sched_getscheduler(0) & ~os.SCHED_RESET_ON_FORK,  # a child never inherits that flag
    ]
