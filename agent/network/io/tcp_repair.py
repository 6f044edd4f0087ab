"""Checkpoint and restore of a TCP connection with TCP_REPAIR, unnoticed by its peer.

A socket in repair mode sends nothing, even when closed. The caller must keep packets from arriving
in the meantime, because the kernel answers one for an unknown connection with a reset.

The kernel restores a connection only as established. A FIN of the peer is then just a used sequence
number, and `shutdown` ends the input in its place. The socket's own FIN is sent again.
"""

import fcntl
import socket
import struct
import sys
import termios

from agent.network.tcp_state import Connection

_REPAIR, _QUEUE, _SEQUENCE, _OPTIONS, _TIMESTAMP, _WINDOW = 19, 20, 21, 22, 24, 29
_RECEIVED, _SENT = 1, 2
_SEGMENT, _SCALES, _SACK, _OPT_TIMESTAMPS = 2, 3, 4, 8
_UNSENT = 0x894B  # SIOCOUTQNSD
_HAS_TIMESTAMPS, _HAS_SACK = 1, 2
_WINDOW_BYTES = 20
_ESTABLISHED, _FIN_WAIT1, _CLOSE_WAIT, _LAST_ACK, _CLOSING = 1, 4, 8, 9, 11
_AWAITING_ACK_OF_FIN = (_FIN_WAIT1, _LAST_ACK, _CLOSING)
_AFTER_PEERS_FIN = (_CLOSE_WAIT, _LAST_ACK, _CLOSING)
_SENDING = (_ESTABLISHED, _CLOSE_WAIT, *_AWAITING_ACK_OF_FIN)
_SEGMENTS_IN = slice(140, 144)
"""The offset of `tcpi_segs_in` in TCP_INFO."""

_REPAIR_OFF_NO_PROBE = -1
_MASK = 0xFFFFFFFF


def freeze(sock: socket.socket) -> None:
    _set(sock, _REPAIR, 1)


def thaw(sock: socket.socket, *, probe: bool) -> None:
    """Leave repair mode. With `probe`, send a window probe so that the peer acknowledges."""
    _set(sock, _REPAIR, 0 if probe else _REPAIR_OFF_NO_PROBE)


def segments_received(sock: socket.socket) -> int | None:
    """Return the number of segments received, or None if the connection can deliver nothing more.

    The state of a frozen connection changes only when this count does.
    """
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _SEGMENTS_IN.stop)
    return int.from_bytes(info[_SEGMENTS_IN], sys.byteorder) if info[0] in _SENDING else None


def is_sending(sock: socket.socket) -> bool:
    """Return False once the peer has acknowledged the socket's FIN, or has reset the connection."""
    return segments_received(sock) is not None


def unread_bytes(sock: socket.socket) -> int:
    return _count(sock, termios.FIONREAD)


def checkpoint(sock: socket.socket, slot: int, port: int, *, had_peer_closed: bool) -> Connection:
    """Read the kernel state of a frozen connection without changing it.

    `had_peer_closed`: it was restored after the peer's FIN, of which this kernel does not know.
    """
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 8)
    host, peer_port = sock.getpeername()
    _set(sock, _QUEUE, _RECEIVED)
    rcv_nxt, unread = _get(sock, _SEQUENCE), _peek(sock, unread_bytes(sock))
    _set(sock, _QUEUE, _SENT)
    is_closing = info[0] in _AWAITING_ACK_OF_FIN
    fin = int(is_closing)  # the kernel counts it as a byte of the queue
    write_seq = _get(sock, _SEQUENCE) - fin & _MASK
    send_queue = _peek(sock, max(0, _count(sock, termios.TIOCOUTQ) - fin))
    sent = len(send_queue) - max(0, _count(sock, _UNSENT) - fin) if send_queue else 0
    return Connection(
        slot=slot,
        port=port,
        peer=(socket.inet_aton(host), peer_port),
        rcv_nxt=rcv_nxt,
        write_seq=write_seq,
        segment_bytes=_get(sock, socket.TCP_MAXSEG),
        scales=(info[6] & 15, info[6] >> 4),
        has_sack=bool(info[5] & _HAS_SACK),
        has_timestamps=bool(info[5] & _HAS_TIMESTAMPS),
        timestamp=_get(sock, _TIMESTAMP),
        window=sock.getsockopt(socket.IPPROTO_TCP, _WINDOW, _WINDOW_BYTES),
        unread=unread,
        unacked=send_queue[:sent],
        unsent=send_queue[sent:],
        is_closing=is_closing,
        has_peer_closed=had_peer_closed or info[0] in _AFTER_PEERS_FIN,
    )


def restore(sock: socket.socket, connection: Connection, address: str) -> None:
    """Restore a connection into a new, frozen socket. Send its unsent data and FIN after `thaw`."""
    host, port = socket.inet_ntoa(connection.peer[0]), connection.peer[1]
    _set(sock, _QUEUE, _RECEIVED)
    _set(sock, _SEQUENCE, connection.rcv_nxt - len(connection.unread))
    _set(sock, _QUEUE, _SENT)
    _set(sock, _SEQUENCE, connection.write_seq - len(connection.unacked) - len(connection.unsent))
    sock.bind((address, connection.port))
    sock.connect((host, port))
    options = [
        _SEGMENT,
        connection.segment_bytes,
        _SCALES,
        connection.scales[0] | connection.scales[1] << 16,
    ]
    if connection.has_sack:
        options += (_SACK, 0)
    if connection.has_timestamps:
        options += (_OPT_TIMESTAMPS, 0)
    packed_options = struct.pack(f"={len(options)}I", *options)
    sock.setsockopt(socket.IPPROTO_TCP, _OPTIONS, packed_options)
    _set(sock, _TIMESTAMP, connection.timestamp)
    for queue, data in ((_RECEIVED, connection.unread), (_SENT, connection.unacked)):
        if data:
            _set(sock, _QUEUE, queue)
        while data:
            data = data[sock.send(data) :]
    sock.setsockopt(socket.IPPROTO_TCP, _WINDOW, connection.window)
    if connection.has_peer_closed:
        sock.shutdown(socket.SHUT_RD)


def _peek(sock: socket.socket, count: int) -> bytes:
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
