"""The launcher's side of the fork server, which starts programs from pre-imported processes.

Forking is about a hundred times faster than importing a program. A lab of sixteen nodes therefore
starts nearly as fast as one of two, and a second lab much faster than the first. A forked program
is an ordinary process in a session of its own, with its launcher's environment. It does not depend
on the server. If no server answers, the launcher starts the program directly.

One server serves the process that started it and all of that process's descendants, such as the
`hvlab power` that a rehearsed script runs. It listens on one abstract Unix socket for each program,
forks at each connection, and leaves the rest to the child (see `fork_server_main`):

    launcher -> child   a `Request` as JSON, with the descriptors of the log and the ready pipe
    child -> launcher   its pid and start time

So the server never holds a lab's data, and a launcher that gets no reply has started nothing.
"""

import contextlib
import hashlib
import json
import os
import resource
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TypedDict

from hvlab._paths import FORK_SERVER_NAME, FORK_SERVER_VARIABLE, ROOT, child_environment
from lab.process.procfs import Process

PROGRAM_GROUPS = (("coordinator", "lab.relay"), ("agent", "san"))
"""The programs of a group use the same libraries, and are forked from one process."""

PROGRAMS = tuple(program for group in PROGRAM_GROUPS for program in group)

REQUEST_BYTES_MAX = 128 * 1024
TITLE_BYTES_MAX = 8 * 1024
ENVIRONMENT_SPARE_BYTES = 16 * 1024
REPLY_TIMEOUT_S = 60.0
"""The first reply waits for the server's imports, perhaps on a busy machine."""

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


class Request(TypedDict):
    argv: Sequence[str]
    environment: dict[str, str]
    open_files_max: int
    """The soft limit, which pwsh and others raise for themselves."""


@contextlib.contextmanager
def use_fork_server() -> Iterator[None]:
    """Run a fork server while the context is open, unless one serves this process already.

    The server exits with this process, however that ends. Its programs keep running.
    """
    os.environ[FORK_SERVER_VARIABLE] = FORK_SERVER_NAME
    server = _start_server()
    if server is None:
        yield
        return
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.communicate()


def try_fork(argv: Sequence[str], log: int, ready: int) -> Process | None:
    """Fork `argv` with its output in `log`. Return None if it must be spawned directly."""
    if tuple(argv[:2]) != (sys.executable, "-m") or argv[2] not in PROGRAMS:
        return None
    open_files_max, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    request = Request(argv=argv, environment=child_environment(), open_files_max=open_files_max)
    message = json.dumps(request).encode()
    if len(message) > REQUEST_BYTES_MAX:
        return None
    with contextlib.suppress(OSError), _new_socket() as link:
        link.settimeout(REPLY_TIMEOUT_S)
        link.connect(_address(argv[2]))
        if is_same_user(link):  # anybody may take the address of a server that has died
            socket.send_fds(link, [message], [log, ready])
            if reply := _read_reply(link):
                return Process(*json.loads(reply))
    return None


def is_same_user(link: socket.socket) -> bool:
    """Return whether the peer runs as our user. An abstract socket has no permissions."""
    credentials = struct.Struct("iII")
    raw = link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, credentials.size)
    _pid, user, _group = credentials.unpack(raw)
    return bool(user == os.geteuid())


def _read_reply(link: socket.socket) -> bytes:
    try:
        return link.recv(REQUEST_BYTES_MAX)
    except TimeoutError:
        link.shutdown(socket.SHUT_RD)  # a child that cannot reply exits
        return link.recv(REQUEST_BYTES_MAX)


def _start_server() -> "subprocess.Popen[bytes] | None":
    """Start a server, or return None if its addresses are taken."""
    with contextlib.ExitStack() as opened:
        listeners = [opened.enter_context(_new_socket()) for _ in PROGRAMS]
        try:
            for program, listener in zip(PROGRAMS, listeners, strict=True):
                listener.bind(_address(program))
                listener.listen()
        except OSError:
            return None
        descriptors = [listener.fileno() for listener in listeners]
        # A lab's settings and tokens come with each request. The spaces reserve memory for the
        # command line and the environment that a child shows in /proc.
        environment = {
            name: value
            for name, value in child_environment().items()
            if not name.startswith("HVLAB_")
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


def _address(program: str) -> str:
    """Return where a server listens whose children are as if this process had started them."""
    digest = hashlib.sha256(repr((FORK_SERVER_NAME, _inherited_state())).encode()).hexdigest()
    return f"\0hvlab/{digest[:32]}/{program}"


def _inherited_state() -> list[object]:
    """Return what a child inherits from its parent, and a request cannot give it."""
    own = Path("/proc/thread-self")
    status = (own / "status").read_text(encoding="utf-8", errors="replace").splitlines()
    environment = sorted(child_environment().items())
    return [
        Path(sys.executable).parent,
        [(name, value) for name, value in environment if name.startswith(STARTUP_VARIABLES)],
        [line for line in status if line.startswith(STATUS_FIELDS)],
        [path.readlink() for name in NAMESPACES if (path := own / "ns" / name).is_symlink()],
        (own / "cgroup").read_bytes() if (own / "cgroup").exists() else b"",
        [resource.getrlimit(limit) for limit in LIMITS],
        resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        os.getpriority(os.PRIO_PROCESS, 0),
        os.sched_getscheduler(0),
    ]
