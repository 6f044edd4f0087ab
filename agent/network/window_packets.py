"""TCP window updates that make a client stop sending during a pause, and resume afterwards.

Data sent while the VM is unreachable would be retransmitted only after 200 ms.
"""

import struct

from agent.network.tcp_state import Connection

_OFFSET_AND_ACK_FLAG = 5 << 12 | 0x10
_TCP = 6
_WINDOW = struct.Struct("=5I")
_IP = struct.Struct("!BBHHHBBH")
_SEGMENT = struct.Struct("!HHIIHHHH")
_PSEUDO = struct.Struct("!4s4sHH")
_WORDS = struct.Struct("!16H")
_MASK = 0xFFFFFFFF
_HEAD = _IP.pack(0x45, 0, 0, 0, 0x4000, 64, _TCP, 0)


def window_packet(connection: Connection, local_address: bytes, *, is_open: bool) -> bytes:
    """Build an IP packet from `local_address` that opens or closes the receive window.

    The kernel fills in the IP length and checksum.
    """
    host, port = connection.peer
    *_, rcv_wnd, rcv_wup = _WINDOW.unpack(connection.window)
    remaining = max(0, rcv_wnd - (connection.rcv_nxt - rcv_wup & _MASK)) if is_open else 0
    seq = connection.write_seq - len(connection.unsent) & _MASK
    window = min(remaining >> connection.scales[1], 0xFFFF)
    fields = (connection.port, port, seq, connection.rcv_nxt, _OFFSET_AND_ACK_FLAG, window)
    pseudo = _PSEUDO.pack(local_address, host, _TCP, _SEGMENT.size)
    checksum = sum(_WORDS.unpack(pseudo + _SEGMENT.pack(*fields, 0, 0)))
    checksum = (checksum & 0xFFFF) + (checksum >> 16)
    checksum = (checksum & 0xFFFF) + (checksum >> 16)
    return _HEAD + local_address + host + _SEGMENT.pack(*fields, ~checksum & 0xFFFF, 0)
