"""Takes the network away from this process and its children, apart from a loopback of their own."""

import ctypes
import os

from lab.net.netns.rootless import CLONE_NEWUSER, enable_loopback, map_ids
from lab.process.namespaces import CLONE_NEWNET, run_in_thread


def leave_network() -> bool:
    """Return whether this machine allows it. It cannot be undone, and needs a single thread.

    A child tries first, because AppArmor lets a process create a user namespace and then refuses
    its id map. The fork also ends the threads that NumPy's OpenBLAS has started.
    """
    if (child := os.fork()) == 0:
        has_left = False
        try:
            has_left = _enter_namespace()
        finally:
            os._exit(0 if has_left else 1)
    _, status = os.waitpid(child, 0)
    return status == 0 and _enter_namespace()


def _enter_namespace() -> bool:
    user, group = os.geteuid(), os.getegid()
    libc = ctypes.CDLL(None, use_errno=True)
    # Root needs no user namespace, in which it would lose access to the files of other users.
    if libc.unshare(CLONE_NEWNET):
        if libc.unshare(CLONE_NEWUSER | CLONE_NEWNET):
            return False
        map_ids(f"{user} {user} 1", f"{group} {group} 1")
    run_in_thread(enable_loopback)  # pyroute2 has an event loop of its own
    return True
