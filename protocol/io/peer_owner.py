"""Asks the kernel which user owns the other end of a local TCP connection.

TCP has no SO_PEERCRED, so the peer's socket is looked up by its addresses: with sock_diag(7), or in
/proc/net/tcp where that is unavailable. Either sees one network namespace. On the netns fabric the
clients are in the namespace of the process that started the coordinator, so that is searched too.

A socket that no process holds any more (closed, or in TIME_WAIT) is reported with inode 0 and
often with uid 0. Its owner is unknown, not root. Only recent kernels still tell the owner of a
closed socket, and only until its FIN is acknowledged, which Linux delays by 40 ms.
"""

import contextlib
import ctypes
import fcntl
import functools
import ipaddress
import os
import socket
import struct
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Protocol

Endpoint = tuple[str, int]

NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST = 4, 20, 1
CLONE_NEWNET = 0x40000000
TCP_FIN_WAIT1, TCP_LISTEN = 4, 10
NS_GET_USERNS = 0xB701
ALL_STATES = NO_COOKIE = ALL_UIDS = 0xFFFFFFFF

HEADER = struct.Struct("=IHHII")
"""struct nlmsghdr: length, type, flags, sequence number, port id."""

RESPONSE = struct.Struct("=xB62xII")
"""Of struct inet_diag_msg: state, uid, inode."""


class SocketTable(Protocol):
    """The TCP sockets of one network namespace."""

    def uid(self, source: Endpoint, destination: Endpoint) -> int | None:
        """Return the owner of the open socket that connects `source` to `destination`, if any."""

    def close(self) -> None: ...


class DiagTable:
    """Looks sockets up with sock_diag, in the namespace of the thread that created it.

    `with_closed` also finds closed sockets, and needs `_tells_owner_of_closed`.
    """

    def __init__(self, *, with_closed: bool = False) -> None:
        self._with_closed = with_closed
        self._netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG)
        self._netlink.setblocking(False)  # the kernel answers before `send` returns
        self._sequence = 0

    def uid(self, source: Endpoint, destination: Endpoint) -> int | None:
        entry = self._find(source, destination)
        if entry is None:
            return None
        state, uid, inode = entry
        # Without a matching connection, the kernel returns a listener on the source port.
        return uid if _has_owner(state, inode, self._with_closed) else None

    def finds(self, listener: Endpoint) -> bool:
        """Return whether a listener is found. It is not if the kernel lacks tcp_diag."""
        return self._find(listener, listener) is not None

    def _find(self, source: Endpoint, destination: Endpoint) -> tuple[int, ...] | None:
        addresses = _packed(source), _packed(destination)
        family = socket.AF_INET if len(addresses[0]) == 4 else socket.AF_INET6
        request = (  # struct inet_diag_req_v2
            struct.pack("=BBxxI", family, socket.IPPROTO_TCP, ALL_STATES)
            + struct.pack("!HH16s16s", source[1], destination[1], *addresses)
            + struct.pack("=III", 0, NO_COOKIE, NO_COOKIE)
        )
        self._sequence = (self._sequence + 1) % 2**32
        size = HEADER.size + len(request)
        header = HEADER.pack(size, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, self._sequence, 0)
        self._netlink.sendto(header + request, (0, 0))
        while True:
            response, (sender, _) = self._netlink.recvfrom(8192)
            if sender != 0:  # not the kernel
                continue
            _, kind, _, sequence, _ = HEADER.unpack_from(response)
            if sequence == self._sequence:
                is_found = kind == SOCK_DIAG_BY_FAMILY
                return RESPONSE.unpack_from(response, HEADER.size) if is_found else None

    def close(self) -> None:
        self._netlink.close()


class ProcTable:
    """Scans the /proc/PID/net/tcp files, which is slower. They stay readable after PID exits."""

    def __init__(self, pid: int, *, with_closed: bool = False) -> None:
        self._with_closed = with_closed
        self._files = []
        for name in ("tcp", "tcp6"):
            with contextlib.suppress(OSError):
                self._files.append(Path(f"/proc/{pid}/net/{name}").open("rb", 0))  # noqa: SIM115

    def uid(self, source: Endpoint, destination: Endpoint) -> int | None:
        sources, destinations = _proc_spellings(source), _proc_spellings(destination)
        for file in self._files:
            file.seek(0)
            for line in file.readall().decode().splitlines()[1:]:
                _, local, remote, state, _, _, _, uid, _, inode, *_ = line.split()
                is_match = local in sources and remote in destinations
                if is_match and _has_owner(int(state, 16), int(inode), self._with_closed):
                    return int(uid)
        return None

    def close(self) -> None:
        for file in self._files:
            file.close()


class PeerOwners:
    """Finds the owners of peers in several network namespaces."""

    def __init__(self, tables: Sequence[SocketTable]) -> None:
        self._tables = tables
        self._unmapped_uid = _unmapped_uid()

    @classmethod
    def open(cls, api_host: str) -> "PeerOwners":
        """Open the socket tables of this process and of its parent, which must still be running."""
        has_diag, parent = _has_sock_diag(api_host), os.getppid()
        tables: list[SocketTable] = [DiagTable() if has_diag else ProcTable(os.getpid())]
        if _is_in_other_namespace(parent):
            tables.append((_diag_table_of(parent) if has_diag else None) or ProcTable(parent))
        return cls(tables)

    def uid(self, peer: Endpoint, local: Endpoint) -> int | None:
        """Return the uid of the peer of a connection to `local`, or None if it is unknown."""
        for table in self._tables:
            with contextlib.suppress(OSError):
                if (uid := table.uid(peer, local)) is not None:
                    return None if uid == self._unmapped_uid else uid
        return None

    def close(self) -> None:
        for table in self._tables:
            table.close()


def local_peer_uid(peer: Endpoint, local: Endpoint) -> int | None:
    """Like `PeerOwners.uid`, for this network namespace alone. It leaves no descriptor open."""
    return _local_uid(peer, local, with_closed=False)


def closed_peer_uid(peer: Endpoint, local: Endpoint) -> int | None:
    """Like `local_peer_uid`, for a peer that may have closed its socket."""
    if _tells_owner_of_closed() and (uid := _local_uid(peer, local, with_closed=True)) is not None:
        return uid
    is_ours = ipaddress.ip_address(peer[0]).is_loopback and _has_network_to_itself()
    return os.geteuid() if is_ours else None


def _local_uid(peer: Endpoint, local: Endpoint, *, with_closed: bool) -> int | None:
    try:
        table: SocketTable
        if _has_loopback_diag():
            table = DiagTable(with_closed=with_closed)
        else:
            table = ProcTable(os.getpid(), with_closed=with_closed)
        with contextlib.closing(table):
            return PeerOwners([table]).uid(peer, local)
    except OSError:
        return None


@functools.cache
def _tells_owner_of_closed() -> bool:
    """Try it on a socket that is not root's, because an older kernel takes all for root's."""
    uid = os.geteuid() or 1
    with (
        contextlib.suppress(OSError),
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.socket() as client,
    ):
        os.fchown(client.fileno(), uid, -1)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        client.connect(server.getsockname())
        client.send(bytes(1 << 16), socket.MSG_DONTWAIT)  # the FIN waits behind the unread data
        address = client.getsockname()
        client.close()
        return _local_uid(address, server.getsockname(), with_closed=True) == uid
    return False


def _has_network_to_itself() -> bool:
    """Return whether the network namespace belongs to a user namespace with only this user.

    Other users cannot enter it, as after `unshare --map-root-user --net`.
    """
    with contextlib.suppress(OSError), Path("/proc/self/ns/net").open("rb") as network:
        os.close(fcntl.ioctl(network, NS_GET_USERNS))  # refused if its owner is an outer namespace
        return _count_mapped_uids() == 1
    return False


@functools.cache
def _has_loopback_diag() -> bool:
    return _has_sock_diag("127.0.0.1")


def _has_owner(state: int, inode: int, with_closed: bool) -> bool:
    return _is_open_connection(state, inode) or (with_closed and state == TCP_FIN_WAIT1)


def _is_open_connection(state: int, inode: int) -> bool:
    return state != TCP_LISTEN and inode != 0


def _packed(endpoint: Endpoint) -> bytes:
    return ipaddress.ip_address(endpoint[0]).packed


def _proc_spellings(endpoint: Endpoint) -> set[str]:
    """Return the endpoint as /proc prints it. A dual-stack socket has IPv4-mapped addresses."""
    packed = _packed(endpoint)
    forms = (packed, bytes(10) + b"\xff\xff" + packed) if len(packed) == 4 else (packed,)
    return {
        "".join(
            f"{int.from_bytes(form[at : at + 4], sys.byteorder):08X}"
            for at in range(0, len(form), 4)
        )
        + f":{endpoint[1]:04X}"
        for form in forms
    }


def _has_sock_diag(host: str) -> bool:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        with (
            contextlib.closing(DiagTable()) as table,
            socket.create_server((host, 0), family=family) as probe,
        ):
            return table.finds(probe.getsockname()[:2])
    except OSError:
        return False


def _is_in_other_namespace(pid: int) -> bool:
    try:
        return not Path(f"/proc/{pid}/ns/net").samefile("/proc/self/ns/net")
    except OSError:
        return False


def _diag_table_of(pid: int) -> DiagTable | None:
    """Return the table of the namespace of `pid`, or None if it may not be entered."""

    def enter_and_open() -> DiagTable | None:
        with contextlib.suppress(OSError), Path(f"/proc/{pid}/ns/net").open("rb") as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0:
                return DiagTable()
        return None

    with ThreadPoolExecutor(1) as thread:  # only this thread changes its namespace
        return thread.submit(enter_and_open).result()


def _count_mapped_uids() -> int:
    counts = Path("/proc/self/uid_map").read_text(encoding="ascii").split()[2::3]
    return sum(map(int, counts))


def _unmapped_uid() -> int | None:
    """Return the uid that stands for every user outside this user namespace, if there are any."""
    with contextlib.suppress(FileNotFoundError):  # a kernel without user namespaces
        if _count_mapped_uids() < ALL_UIDS:
            return int(Path("/proc/sys/kernel/overflowuid").read_text(encoding="ascii"))
    return None
