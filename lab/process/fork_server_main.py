"""The fork server's processes, and a child's first steps. `fork_server` describes the protocol.

There is one process for each group of programs, so that they import side by side. Each imports its
first program at once, and another when that is first requested.
"""

import contextlib
import functools
import gc
import importlib
import json
import os
import resource
import select
import signal
import socket
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from lab.process.fork_server import (
    PROGRAM_GROUPS,
    PROGRAMS,
    REQUEST_BYTES_MAX,
    Request,
    is_same_user,
)
from lab.process.procfs import stat

SHARED_MODULES = ("asyncio", "protocol.messages", "protocol.io.link")
"""Slow imports that all groups need."""

MODULES = {
    "agent": ("agent.io.program", "agent.__main__"),
    "coordinator": ("coordinator.__main__",),
    "lab.relay": ("lab.relay",),
    "san": ("san.io.program", "san.__main__"),
}
"""What to import for each program. The last module has its `main`."""

ARGUMENTS_FIELD = 45
ENVIRONMENT_FIELD = 47
"""Indexes of arg_start and env_start in /proc/PID/stat after the name. The end follows each."""


@functools.cache
def _import_main(program: str) -> Callable[[], int]:
    """Import `program` with its dependencies and return its main function."""
    modules = [importlib.import_module(name) for name in MODULES[program]]
    gc.freeze()  # keep the children's collectors from causing copy-on-write of shared pages
    program_main: Callable[[], int] = modules[-1].main
    return program_main


def _serve(programs: Mapping[socket.socket, str]) -> tuple[str, socket.socket]:
    """Fork at each connection. Return the program and the connection, but only in the child."""
    signal.signal(signal.SIGCHLD, lambda _number, _frame: _reap())
    listeners = {listener.fileno(): listener for listener in programs}
    poll = select.poll()
    for descriptor in (sys.stdin.fileno(), *listeners):
        poll.register(descriptor, select.POLLIN)
    while True:
        for descriptor, _ in poll.poll():
            if descriptor not in listeners:
                os._exit(0)  # the process that started the server has exited
            listener = listeners[descriptor]
            link, _ = listener.accept()
            if is_same_user(link):
                _import_main(programs[listener])
                if os.fork() == 0:
                    return programs[listener], link
            link.close()


def _reap() -> None:
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _become_program(link: socket.socket) -> None:
    """Read the request, leave the server's state behind, and reply."""
    os.setsid()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    message, (log, ready), _, _ = socket.recv_fds(link, REQUEST_BYTES_MAX, 2)
    request: Request = json.loads(message)
    null = os.open(os.devnull, os.O_RDONLY)
    for source, target in ((null, 0), (log, 1), (log, 2)):
        os.dup2(source, target)
    os.close(null)
    os.close(log)
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (request["open_files_max"], hard_limit))
    os.environ.clear()
    os.environ.update(request["environment"])
    argv = [*request["argv"], "--ready-fd", str(ready)]
    sys.argv[1:] = argv[3:]
    _show_in_proc(ARGUMENTS_FIELD, argv)
    _show_in_proc(ENVIRONMENT_FIELD, (f"{name}={value}" for name, value in os.environ.items()))
    own = stat(os.getpid())
    assert own is not None
    link.send(json.dumps([own.process.pid, own.process.start_time]).encode())


def _show_in_proc(field: int, strings: Iterable[str]) -> None:
    """Overwrite the command line or the environment that `ps` shows, if the kernel permits it."""
    fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
    begin, end = int(fields[field]), int(fields[field + 1])
    content = os.fsencode("\0".join(strings))[: end - begin - 1]
    with contextlib.suppress(OSError), Path("/proc/self/mem").open("r+b", 0) as memory:
        memory.seek(begin)
        memory.write(content.ljust(end - begin, b"\0"))


def main() -> int:
    numbers = sys.argv[1 : 1 + len(PROGRAMS)]
    listeners = {
        program: socket.socket(fileno=int(number))
        for program, number in zip(PROGRAMS, numbers, strict=True)
    }
    # numpy reads this on import. No program does linear algebra, and idle threads cost memory.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    gc.disable()  # imported objects stay alive; collecting would take a tenth of the time
    for name in SHARED_MODULES:
        importlib.import_module(name)
    first_group, second_group = PROGRAM_GROUPS
    group = first_group if os.fork() else second_group
    for program in listeners.keys() - group:
        listeners.pop(program).close()
    _import_main(group[0])
    program, link = _serve({listener: program for program, listener in listeners.items()})
    for listener in listeners.values():
        listener.close()
    with link:
        _become_program(link)
    gc.enable()
    return _import_main(program)()


if __name__ == "__main__":
    sys.exit(main())
