"""Checks a gateway's clients through /proc, where its sockets cannot be borrowed.

Docker's default seccomp profile denies `pidfd_getfd`. A SYN has its client's port but not its
address, so a port passes only if no other user's connection could be the one behind it.
"""

import contextlib
import os
from collections.abc import Mapping
from functools import partial

from lab.net.tcp_table import has_unread_data, tcp_sockets
from protocol.io.owner_gate import VmGate


class ListedClients:
    """The clients of the process `pid`."""

    def __init__(self, pid: int, gate: VmGate) -> None:
        self._pid, self._gate = pid, gate
        self._admitted: dict[int, int] = {}
        """The client's port, by the inode of the process's socket. A listener has port 0."""

    def admitted_ports(self, sockets: Mapping[int, int]) -> set[int]:
        """Return the client ports whose SYN may pass. `sockets` has descriptors by inode."""
        self._admitted = {
            known_inode: port
            for known_inode, port in self._admitted.items()
            if known_inode in sockets
        }
        listed, refused = tcp_sockets(), set()
        for inode in sockets.keys() - self._admitted.keys():
            if inode in listed:
                peer, local, is_listener = listed[inode]
                has_data = partial(has_unread_data, inode)
                if is_listener or self._gate.admits_client(peer, local, has_data):
                    self._admitted[inode] = peer[1]
                else:
                    refused.add(peer[1])
            elif self._is_tcp(sockets[inode]):
                return set()  # its client has reset it: the port is unknown, the data readable
        return set(self._admitted.values()) - refused

    def _is_tcp(self, fd: int) -> bool:
        with contextlib.suppress(FileNotFoundError):  # just closed
            name = os.getxattr(f"/proc/{self._pid}/fd/{fd}", "system.sockprotoname")
            return name.startswith(b"TCP")
        return False
