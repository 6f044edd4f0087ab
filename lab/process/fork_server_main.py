"""The fork server's processes, and a child's first steps.

`protocol.io.fork_server` describes the messages.

There is one process for each group of programs, so that they import side by side. The coordinator
and the agent are imported at once, and each other program when it is first requested.
"""

import atexit
import contextlib
import fcntl
import gc
import importlib
import json
import os
import resource
import runpy
import select
import signal
import socket
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from lab.process.namespaces import enter_descriptor
from lab.process.preloading import ALWAYS_NEEDED, SHARED_MODULES, preload
from lab.process.procfs import stat
from protocol.io.fork_server import (
    DESCRIPTORS_MAX,
    PROGRAM_GROUPS,
    PROGRAMS,
    REQUEST_BYTES_MAX,
    Request,
    is_same_user,
)

ARGUMENTS_FIELD = 45
ENVIRONMENT_FIELD = 47
"""Indexes of arg_start and env_start in /proc/PID/stat after the name. The end follows each."""


class _Server:
    """Forks at each connection, and tells the launcher when that child has exited."""

    def __init__(self, programs: Mapping[socket.socket, str]) -> None:
        self._programs = programs
        self._links_by_child: dict[int, socket.socket] = {}

    def serve(self) -> tuple[str, socket.socket]:
        """Return the requested program and the connection, but only in a child."""
        signal.signal(signal.SIGCHLD, lambda _number, _frame: self._report_exits())
        listeners = {listener.fileno(): listener for listener in self._programs}
        poll = select.poll()
        for descriptor in (sys.stdin.fileno(), *listeners):
            poll.register(descriptor, select.POLLIN)
        while True:
            for descriptor, _ in poll.poll():
                if descriptor not in listeners:
                    os._exit(0)  # the process that started the server has exited
                program = self._programs[listeners[descriptor]]
                link, _ = listeners[descriptor].accept()
                if not is_same_user(link):
                    link.close()
                    continue
                preload(program)
                if self._fork(link):
                    return program, link

    def _fork(self, link: socket.socket) -> bool:
        """Return True in the child."""
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})  # until the child is listed
        if child := os.fork():
            self._links_by_child[child] = link
        else:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            for unused in (*self._programs, *self._links_by_child.values()):
                unused.close()
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})
        return not child

    def _report_exits(self) -> None:
        for child in list(self._links_by_child):
            with contextlib.suppress(ChildProcessError):  # a nested call has reaped it
                reaped, status = os.waitpid(child, os.WNOHANG)
                if reaped:
                    message = json.dumps({"exit_code": os.waitstatus_to_exitcode(status)})
                    with self._links_by_child.pop(child) as link, contextlib.suppress(OSError):
                        link.send(message.encode())


def _become_program(server_link: socket.socket) -> None:
    """Read the request, leave the server's state behind, and reply."""
    os.setsid()
    with server_link:
        message, attached, _, _ = socket.recv_fds(server_link, REQUEST_BYTES_MAX, DESCRIPTORS_MAX)
        request: Request = json.loads(message)
        numbers = request["descriptors"]
        link = socket.socket(fileno=_move_above(server_link.detach(), numbers))
    for namespace in attached[len(numbers) :]:
        enter_descriptor(namespace)
        os.close(namespace)
    received = [_move_above(descriptor, numbers) for descriptor in attached[: len(numbers)]]
    for number, descriptor in zip(numbers, received, strict=True):
        os.dup2(descriptor, number)
        os.close(descriptor)
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (request["open_files_max"], hard_limit))
    os.umask(request["umask"])
    os.chdir(request["folder"])
    os.environ.clear()
    os.environ.update(request["environment"])
    sys.argv[1:] = request["argv"][3:]
    _show_in_proc(ARGUMENTS_FIELD, request["argv"])
    _show_in_proc(ENVIRONMENT_FIELD, (f"{name}={value}" for name, value in os.environ.items()))
    own = stat(os.getpid())
    assert own is not None
    with link:
        reply = {"pid": own.process.pid, "start_time": own.process.start_time}
        link.send(json.dumps(reply).encode())


def _move_above(descriptor: int, numbers: Sequence[int]) -> int:
    """Give a descriptor a number that none of `numbers` will overwrite."""
    moved = fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, max(numbers) + 1)
    os.close(descriptor)
    return moved


def _show_in_proc(field: int, strings: Iterable[str]) -> None:
    """Overwrite the command line or the environment that `ps` shows, if the kernel permits it."""
    fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
    begin, end = int(fields[field]), int(fields[field + 1])
    content = os.fsencode("\0".join(strings))[: end - begin - 1]
    with contextlib.suppress(OSError), Path("/proc/self/mem").open("r+b", 0) as memory:
        memory.seek(begin)
        memory.write(content.ljust(end - begin, b"\0"))


class _QuickExit:
    """Ends a child without freeing its modules, which would copy all pages shared with the server.

    It is the first handler registered with `atexit`, so threads and other handlers end before it.
    """

    def __init__(self) -> None:
        self.exit_code: int | None = None
        atexit.register(self._exit)

    def _exit(self) -> None:
        if self.exit_code is not None:
            with contextlib.suppress(OSError, ValueError):  # the usual exit reports that
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(self.exit_code)


def _choose_group() -> Sequence[str]:
    """Fork a process for each further group, and return this process's."""
    first_group, *other_groups = PROGRAM_GROUPS
    return next((group for group in other_groups if os.fork() == 0), first_group)


def main() -> None:
    quick_exit = _QuickExit()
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
    group = _choose_group()
    for program in listeners.keys() - group:
        listeners.pop(program).close()
    for program in listeners.keys() & ALWAYS_NEEDED:
        preload(program)
    program, link = _Server({listener: program for program, listener in listeners.items()}).serve()
    _become_program(link)
    gc.enable()
    try:
        runpy.run_module(program, run_name="__main__", alter_sys=True)
    except SystemExit as ended:
        if isinstance(ended.code, int | None):
            quick_exit.exit_code = ended.code or 0
        raise
    quick_exit.exit_code = 0


if __name__ == "__main__":
    main()
