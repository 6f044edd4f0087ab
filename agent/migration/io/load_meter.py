"""Measure how much processor time the threads that carry pages had to spare."""

import contextlib
import os
import socket
import time
from pathlib import Path

from protocol.io.kernel import peer_credentials
from protocol.io.unix_path import short_path
from protocol.thread_load import ThreadLoad


class LoadMeter:
    """Watches this agent's threads from its creation on, and those of a lab's relay."""

    def __init__(self, relay_socket: Path | None = None) -> None:
        self._pids = [os.getpid()]
        if relay_socket is not None and (relay_pid := listener_pid(relay_socket)):
            self._pids.append(relay_pid)
        self._began_s = time.monotonic()
        self._before_ns = self._scheduler_ns()

    def read(self) -> ThreadLoad:
        """Return the load so far, which is 0 on a kernel without scheduler statistics."""
        elapsed_ns = (time.monotonic() - self._began_s) * 1e9
        load = ThreadLoad()
        for thread, (ran_ns, waited_ns) in self._scheduler_ns().items():
            ran_before_ns, waited_before_ns = self._before_ns.get(thread, (0, 0))
            ran = (ran_ns - ran_before_ns) / elapsed_ns
            waited = (waited_ns - waited_before_ns) / elapsed_ns
            load = load.highest(ThreadLoad(min(ran + waited, 1.0), min(waited, 1.0)))
        return load

    def _scheduler_ns(self) -> dict[str, tuple[int, int]]:
        """Return for how long each thread has run, and has waited for a processor."""
        times = {}
        for pid in self._pids:
            with contextlib.suppress(OSError):  # the relay has ended
                for thread in Path(f"/proc/{pid}/task").iterdir():
                    with contextlib.suppress(OSError):  # the thread has ended
                        ran_ns, waited_ns, _ = (thread / "schedstat").read_bytes().split()
                        times[thread.name] = (int(ran_ns), int(waited_ns))
        return times


def listener_pid(path: Path) -> int:
    """Return the process that listens on a UNIX socket, or 0 if none does."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as sock:
        sock.setblocking(False)
        with short_path(path) as address:
            sock.connect(address)
        pid, _user = peer_credentials(sock)
        return pid
    return 0
