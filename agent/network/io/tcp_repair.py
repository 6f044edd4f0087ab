"""Checkpoint and restore of a TCP connection with TCP_REPAIR, unnoticed by its peer.

A socket in repair mode sends nothing, even when closed. The caller must keep packets from arriving
in the meantime, because the kernel answers one for an unknown connection with a reset.
"""

import fcntl
import socket
import struct
import sys
import termios

from agent.network.tcp_state import Connection

_REPAIR, _QUEUE, _SEQUENCE, _OPTIONS, _CLOCK, _WINDOW = 19, 20, 21, 22, 24, 29
_RECEIVED, _SENT = 1, 2
_SEGMENT, _SCALES, _SACK, _CLOCKS = 2, 3, 4, 8
_UNSENT = 0x894B  # SIOCOUTQNSD
_HAS_CLOCK, _HAS_SACK = 1, 2
_WINDOW_BYTES = 20
_ESTABLISHED = 1
_HEARD = slice(140, 144)
"""The offset of `tcpi_segs_in` in TCP_INFO."""

_OFF_IN_SILENCE = -1
_MASK = 0xFFFFFFFF


def freeze(sock: socket.socket) -> None:
    _set(sock, _REPAIR, 1)


def thaw(sock: socket.socket, *, asks: bool) -> None:
    """Leave repair mode. With `probe`, send a window probe so that the peer acknowledges."""
    _set(sock, _REPAIR, 0 if asks else _OFF_IN_SILENCE)


def segments_heard(sock: socket.socket) -> int | None:
    """Return the number of segments received, or None unless the connection is established.

    Half-closed connections are not migrated. The state of a frozen connection changes only when
    this count does.
    """
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _HEARD.stop)
    return int.from_bytes(info[_HEARD], sys.byteorder) if info[0] == _ESTABLISHED else None


def unread_bytes(sock: socket.socket) -> int:
    return _count(sock, termios.FIONREAD)


def taken_out(sock: socket.socket, place: int, port: int) -> Connection:
    """Read the kernel state of a frozen connection without changing it."""
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 8)
    host, peer_port = sock.getpeername()
    _set(sock, _QUEUE, _RECEIVED)
    heard, unread = _get(sock, _SEQUENCE), _peeked(sock, unread_bytes(sock))
    _set(sock, _QUEUE, _SENT)
    said, waiting = _get(sock, _SEQUENCE), _peeked(sock, _count(sock, termios.TIOCOUTQ))
    sent = len(waiting) - _count(sock, _UNSENT) if waiting else 0
    return Connection(
        place=place,
        port=port,
        peer=(socket.inet_aton(host), peer_port),
        heard=heard,
        said=said,
        segment_bytes=_get(sock, socket.TCP_MAXSEG),
        scales=(info[6] & 15, info[6] >> 4),
        has_sack=bool(info[5] & _HAS_SACK),
        has_clock=bool(info[5] & _HAS_CLOCK),
        clock=_get(sock, _CLOCK),
        window=sock.getsockopt(socket.IPPROTO_TCP, _WINDOW, _WINDOW_BYTES),
        unread=unread,
        unheard=waiting[:sent],
        unsent=waiting[sent:],
    )


def put_in(sock: socket.socket, one: Connection, address: str) -> None:
    """Restore a connection into a new, frozen socket. Send its unsent data after `thaw`."""
    host, port = socket.inet_ntoa(one.peer[0]), one.peer[1]
    _set(sock, _QUEUE, _RECEIVED)
    _set(sock, _SEQUENCE, one.heard - len(one.unread))
    _set(sock, _QUEUE, _SENT)
    _set(sock, _SEQUENCE, one.said - len(one.unheard) - len(one.unsent))
    sock.bind((address, one.port))
    sock.connect((host, port))
    options = [_SEGMENT, one.segment_bytes, _SCALES, one.scales[0] | one.scales[1] << 16]
    if one.has_sack:
        options += (_SACK, 0)
    if one.has_clock:
        options += (_CLOCKS, 0)
    words = struct.pack(f"={len(options)}I", *options)
    sock.setsockopt(socket.IPPROTO_TCP, _OPTIONS, words)
    _set(sock, _CLOCK, one.clock)
    for queue, data in ((_RECEIVED, one.unread), (_SENT, one.unheard)):
        if data:
            _set(sock, _QUEUE, queue)
        while data:
            data = data[sock.send(data) :]
    sock.setsockopt(socket.IPPROTO_TCP, _WINDOW, one.window)


def _peeked(sock: socket.socket, count: int) -> bytes:
    return sock.recv(count, socket.MSG_PEEK | socket.MSG_DONTWAIT) if count else b""


def _count(sock: socket.socket, request: int) -> int:
    return int.from_bytes(fcntl.ioctl(sock, request, bytes(4)), sys.byteorder)


def _get(sock: socket.socket, option: int) -> int:
    """Read a TCP option as an unsigned 32-bit value."""
    return sock.getsockopt(socket.IPPROTO_TCP, option) & _MASK


def _set(sock: socket.socket, option: int, value: int) -> None:
    """Set a TCP option from an unsigned 32-bit value, which Python needs as a signed one."""
    value &= _MASK
    sock.setsockopt(socket.IPPROTO_TCP, option, value - (value >> 31 << 32))
