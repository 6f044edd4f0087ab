"""Apply a topology's links to a container that has no supervisor, then exec its program.

`python -m lab.containers.wires HOST -- agent --node ...` reads the links from $HVLAB_LINKS. It
starts as root, and its program has no privilege.
"""

import contextlib
import ctypes
import os
import pwd
import sys
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import NoReturn

from lab.common.errors import LabError
from lab.containers.compose_file import LINKS_VARIABLE, USERFAULTFD
from lab.containers.detour import Detour
from lab.containers.interfaces import Interfaces
from lab.deploy.shared_folder import FOLDER
from lab.net.compose import DETOUR_SOCKET
from lab.net.compose.addressing import load_links
from lab.process.namespaces import run_in_thread

USER = "hvlab"
POLL_INTERVAL_S = 1.0
PR_SET_KEEPCAPS = 8
CAP_NET_ADMIN = 12
CAPABILITY_VERSION = 0x20080522


def leave_root() -> Detour:
    """Open what needs root, and become the unprivileged user with only NET_ADMIN.

    Call it before any thread starts.
    """
    detour = Detour(FOLDER / DETOUR_SOCKET)
    with contextlib.suppress(FileNotFoundError):  # the topology has not asked for it
        Path(USERFAULTFD).chmod(0o666)  # Docker has made this container a node of its own
    libc = ctypes.CDLL(None, use_errno=True)
    user = pwd.getpwnam(USER)
    libc.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0)
    os.setgroups([])
    os.setgid(user.pw_gid)
    os.setuid(user.pw_uid)
    os.environ["HOME"] = user.pw_dir
    header = (ctypes.c_uint32 * 2)(CAPABILITY_VERSION, 0)
    # The effective and the permitted set. The inheritable one stays empty.
    sets = (ctypes.c_uint32 * 6)(1 << CAP_NET_ADMIN, 1 << CAP_NET_ADMIN)
    if libc.capset(header, sets):
        raise LabError("the container lacks NET_ADMIN: generate the Compose file again")
    return detour


def _keep_relay(detour: Detour, interfaces: Interfaces) -> NoReturn:
    """Hold the connection to the relay, and renew it if the relay starts again."""
    while True:
        time.sleep(POLL_INTERVAL_S)
        if detour.has_lost_relay:
            with contextlib.suppress(LabError):
                run_in_thread(interfaces.reconfigure)


def main(argv: Sequence[str]) -> NoReturn:
    host = argv[0]
    try:
        if LINKS_VARIABLE not in os.environ:
            raise LabError(f"the container lacks {LINKS_VARIABLE}: generate the Compose file again")
        detour = leave_root()
        interfaces = Interfaces(load_links(os.environ.pop(LINKS_VARIABLE)), host, detour)
        run_in_thread(partial(interfaces.configure, ()))
    except LabError as error:
        sys.exit(f"hvlab: {error}")
    if detour.is_used and os.fork() == 0:
        _keep_relay(detour, interfaces)
    os.execv(sys.executable, [sys.executable, "-m", *argv[2:]])


if __name__ == "__main__":
    main(sys.argv[1:])
