"""The nursery: for each of a lab's programs a process that has imported all of it, and is forked
for each that is wanted.

To import itself takes a program a hundred times longer than to be forked: so a lab of sixteen nodes
starts nearly as fast as one of two, and the second lab of a process much faster than the first. Who
is forked is a process like any other: `ps` shows the words with which it would have been started
alone. Both processes import at the same time what only one of them needs, and each takes orders on
a socket of its own:

```text
launcher -> nursery   [word, ...], with the descriptors of a log and of the pipe for the ready line
nursery -> launcher   the pid
```
"""

import contextlib
import gc
import importlib
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from hvlab._root import ROOT, child_environment
from lab.process.skip_ca_certs import unread

PROGRAMS = ("coordinator", "agent")
SHARED = ("protocol.messages", "protocol.io.link")
"""What both take long to import."""

WORDS_BYTES_MAX = 64 * 1024
SHOWN_BYTES_MAX = 8 * 1024


class Nursery:
    """The launcher's end of it."""

    def __init__(self) -> None:
        self._links = dict[str, socket.socket]()
        with contextlib.ExitStack() as opened:
            theirs = list[int]()
            for program in PROGRAMS:
                pair = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                self._links[program] = pair[0]
                theirs.append(opened.enter_context(pair[1]).fileno())
            # The last word only makes room for the words that programs are shown by.
            words = (*map(str, theirs), " " * SHOWN_BYTES_MAX)
            self._process = subprocess.Popen(
                [sys.executable, "-m", "lab.process.fork_server", *words],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
                cwd=ROOT,
                env=child_environment(),
                pass_fds=theirs,
            )

    def fork(self, argv: Sequence[str], log: int, ready: int) -> int | None:
        """The pid of the program; None if the nursery is gone. Waits until it has imported it."""
        link = self._links[argv[2]]
        try:
            socket.send_fds(link, [json.dumps(argv).encode()], [log, ready])
            return int(link.recv(16) or 0) or None
        except OSError:
            return None

    def close(self) -> None:
        """End it; whoever was forked lives on, in a session of its own."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        for link in self._links.values():
            link.close()


_open: list[Nursery] = []
"""That of this launcher, if it has one."""


@contextlib.contextmanager
def nursery() -> Iterator[None]:
    """While this is open programs are forked, instead of started alone."""
    if _open:  # whoever opened it closes it
        yield
        return
    _open.append(Nursery())
    try:
        yield
    finally:
        _open.pop().close()


def forked(argv: Sequence[str], log: int, ready: int) -> int | None:
    """The pid of the program `argv`, with its output in `log`; None where it must start alone."""
    is_known = tuple(argv[:2]) == (sys.executable, "-m") and argv[2] in PROGRAMS
    return _open[0].fork(argv, log, ready) if is_known and _open else None


# What follows runs in the nursery and its children.


def _serve(link: socket.socket) -> list[str]:
    """Fork on request. Returns in each child, with its words; in the nursery never."""
    while True:
        order, descriptors, _, _ = socket.recv_fds(link, WORDS_BYTES_MAX, 2)
        if not order:
            os._exit(0)  # the launcher is gone
        # Not sooner: until now the launcher may have wanted to look at whoever ended at once.
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        pid = os.fork()
        if pid == 0:
            log, ready = descriptors
            os.setsid()
            link.close()
            os.dup2(log, 1)
            os.dup2(log, 2)
            os.close(log)
            return [*json.loads(order), "--ready-fd", str(ready)]
        for descriptor in descriptors:
            os.close(descriptor)
        link.send(str(pid).encode())


def _show(argv: Sequence[str]) -> None:
    """Have `ps` tell these words instead of the nursery's, where the kernel lets us."""
    fields = Path("/proc/self/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
    begin, end = int(fields[45]), int(fields[46])  # arg_start and arg_end
    words = "\0".join(argv).encode()[: end - begin - 1]
    with contextlib.suppress(OSError), Path("/proc/self/mem").open("r+b", 0) as memory:
        memory.seek(begin)
        memory.write(words.ljust(end - begin, b"\0"))


def _imported(program: str) -> Callable[[], int]:
    """What a program does, with all that it needs."""
    if program == "agent":
        from agent import __main__ as agent

        agent.imported()
        return agent.main
    with unread():
        from coordinator import __main__ as coordinator

    return coordinator.main


def main() -> int:
    links = [socket.socket(fileno=int(number)) for number in sys.argv[1 : 1 + len(PROGRAMS)]]
    gc.disable()  # what is imported stays: looking for garbage in it would take a tenth of the time
    for name in SHARED:
        importlib.import_module(name)
    program, link = PROGRAMS[0], links[0]
    if os.fork() == 0:
        program, link = PROGRAMS[1], links[1]
    for other in links:
        if other is not link:
            other.close()
    does = _imported(program)
    gc.freeze()  # no collection shall copy the pages that all of them share
    gc.enable()
    argv = _serve(link)
    _show(argv)
    sys.argv[1:] = argv[3:]
    return does()


if __name__ == "__main__":
    sys.exit(main())
