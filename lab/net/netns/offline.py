"""Takes the network away from this process and its children, apart from a loopback of their own."""

import os

import psutil

from protocol.io.private_network import CLONE_NEWNET, enter_namespaces


def can_be_offline() -> bool:
    """Return whether `leave_network` works on this machine."""
    return _may_enter_namespace() or _reaches_nothing()


def leave_network() -> bool:
    """Return whether this process is now offline. It needs a single thread, and is final."""
    return _enter_namespace() if _may_enter_namespace() else _reaches_nothing()


def _reaches_nothing() -> bool:
    """Return whether there is only an unused loopback, as in a container without a network."""
    interfaces = {name for name, state in psutil.net_if_stats().items() if state.isup}
    return interfaces <= {"lo"} and not psutil.net_connections("inet")


def _may_enter_namespace() -> bool:
    """Try it in a child, because AppArmor allows a user namespace and then refuses its id map.

    The fork also ends the threads that NumPy's OpenBLAS has started.
    """
    if (child := os.fork()) == 0:
        has_left = False
        try:
            has_left = _enter_namespace()
        finally:
            os._exit(0 if has_left else 1)
    _, status = os.waitpid(child, 0)
    return status == 0


def _enter_namespace() -> bool:
    try:
        enter_namespaces(CLONE_NEWNET)
    except OSError:
        return False
    return True
