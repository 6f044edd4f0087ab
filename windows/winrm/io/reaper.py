"""Kill the endpoint's processes when it exits, even if it is killed."""

import contextlib
import os
import signal

from lab.process.procfs import descendants, send_signal, stat


def start_reaper(*private_fds: int) -> None:
    """Fork a process that waits for this one to exit, and then kills the rest of its session.

    Call it before any thread starts. The reaper closes `private_fds`.
    """
    with contextlib.suppress(PermissionError):  # the lab starts it as a session leader
        os.setsid()
    endpoint = stat(os.getpid())
    assert endpoint is not None
    reader, writer = os.pipe()
    if os.fork():
        os.close(reader)
        return
    try:
        for fd in (writer, *private_fds):
            os.close(fd)
        os.read(reader, 1)
        while left := [
            descendant
            for descendant in descendants(endpoint.process)
            if descendant.pid != os.getpid()
        ]:
            for process in left:
                send_signal(process, signal.SIGKILL)
    finally:
        os._exit(0)
