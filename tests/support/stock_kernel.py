"""Runs a command as on Linux 5.15 with a distribution's limits for socket buffers."""

import errno
import os
import platform
import signal
import sys
from pathlib import Path

from tests.support.without_tracing import ERROR, JUMP_IF_EQUAL, LOAD, RETURN, install_filter

ROOT = Path(__file__).parents[2]
BUFFER_LIMIT_BYTES = 212992
CALLS = {"x86_64": {"ioctl": 16, "madvise": 28}, "aarch64": {"ioctl": 29, "madvise": 233}}
# The call, the index and the value of an argument, and the error.
NEWER_FEATURES = (
    ("ioctl", 1, 0xC018AA3F, errno.EINVAL),  # UFFDIO_API, which hvlab always asks for WP_ASYNC
    ("ioctl", 1, 0xC0606610, errno.ENOTTY),  # PAGEMAP_SCAN
    ("madvise", 2, 25, errno.EINVAL),  # MADV_COLLAPSE
)
ARGUMENTS_OFFSET = 16

# A filter cannot change an argument, and the real limits are those of the whole machine.
SITE_CUSTOMIZE = f"""
import socket

def capped(sock, level, option, value, *more):
    if level == socket.SOL_SOCKET and option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        value = min(value, {BUFFER_LIMIT_BYTES})
    socket.SocketType.setsockopt(sock, level, option, value, *more)

socket.socket.setsockopt = capped
"""


def command_prefix(folder):
    """Return the words that go before the command. `folder` is created, and must outlast it."""
    folder.mkdir()
    (folder / "sitecustomize.py").write_text(SITE_CUSTOMIZE)
    start = f"import sys; sys.path.insert(0, {str(ROOT)!r}); from {__name__} import main; main()"
    # A fork server that is already running would start programs without the filter.
    return ["env", "-u", "HVLAB_FORK_SERVER", f"PYTHONPATH={folder}", sys.executable, "-c", start]


def main():
    rules = []
    for call, index, value, error in NEWER_FEATURES:
        rules += [
            (LOAD, 0, 0, 0),
            (JUMP_IF_EQUAL, 0, 3, CALLS[platform.machine()][call]),
            (LOAD, 0, 0, ARGUMENTS_OFFSET + 8 * index),
            (JUMP_IF_EQUAL, 0, 1, value),
            (RETURN, 0, 0, ERROR | error),
        ]
    install_filter(rules)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, which exec would pass on
    os.execvp(sys.argv[1], sys.argv[1:])
