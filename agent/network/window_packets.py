"""TCP window updates that make a client stop sending during a pause, and resume afterwards.

Data sent while the VM is unreachable would be retransmitted only after 200 ms.
"""

import struct

from agent.network.tcp_state import Connection

_ACK_OF_20_BYTES = 5 << 12 | 0x10
_TCP = 6
_WINDOW = struct.Struct("=5I")
_IP = struct.Struct("!BBHHHBBH")
_SEGMENT = struct.Struct("!HHIIHHHH")
_PSEUDO = struct.Struct("!4s4sHH")
_WORDS = struct.Struct("!16H")
_MASK = 0xFFFFFFFF
_HEAD = _IP.pack(0x45, 0, 0, 0, 0x4000, 64, _TCP, 0)


def window_packet(one: Connection, own: bytes, *, is_open: bool) -> bytes:
    """Build an IP packet from `local_address` that opens or closes the receive window.

    The kernel fills in the IP length and checksum.
    """
    host, port = one.peer
    *_, room, since = _WINDOW.unpack(one.window)
    left = max(0, room - (one.heard - since & _MASK)) if is_open else 0
    said = one.said - len(one.unsent) & _MASK
    window = min(left >> one.scales[1], 0xFFFF)
    fields = (one.port, port, said, one.heard, _ACK_OF_20_BYTES, window)
    pseudo = _PSEUDO.pack(own, host, _TCP, _SEGMENT.size)
    total = sum(_WORDS.unpack(pseudo + _SEGMENT.pack(*fields, 0, 0)))
    total = (total & 0xFFFF) + (total >> 16)
    total = (total & 0xFFFF) + (total >> 16)
    return _HEAD + own + host + _SEGMENT.pack(*fields, ~total & 0xFFFF, 0)
