"""The packets that `pwsh -s` reads and writes, and the PSRP fragments in them (MS-PSRP).

A packet is one line of XML. Fragments pass between the client and pwsh unchanged. pwsh hands each
line to a thread pool, so it keeps packets in order only if the sender waits for the acknowledgement
of one before it sends the next for the same pipeline.
"""

import base64
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass

from windows.winrm.faults import malformed

POOL = ""
"""The command id of the runspace pool itself."""

PIPELINE_STATE = 0x00041006
"""The type of a pipeline's last message."""

_POOL_GUID = "00000000-0000-0000-0000-000000000000"
_PACKET = re.compile(
    rb"<(\w+) (?:Stream='\w+' )?PSGuid='([0-9a-fA-F-]{36})'(?: ?/>|>([A-Za-z0-9+/=]*)</Data>)\s*$"
)
_FRAGMENT_HEADER = struct.Struct(">QQBI")
_START, _END = 1, 2
_MESSAGE_TYPE = slice(4, 8)


@dataclass(frozen=True, slots=True)
class Packet:
    """`kind` is Data, Command, Signal or Close, or one of these followed by Ack."""

    kind: str
    command_id: str
    data: bytes = b""

    def encode(self) -> bytes:
        guid = self.command_id.lower() or _POOL_GUID
        if self.kind != "Data":
            return f"<{self.kind} PSGuid='{guid}' />\n".encode()
        text = base64.b64encode(self.data).decode()
        return f"<Data Stream='Default' PSGuid='{guid}'>{text}</Data>\n".encode()


def parse_packet(line: bytes) -> Packet | None:
    """Return the packet that ends the line, if any. Scripts can write to the same stdout."""
    match = _PACKET.search(line)
    if match is None:
        return None
    guid = match[2].decode().upper()
    data = base64.b64decode(match[3] or b"")
    return Packet(match[1].decode(), POOL if guid == _POOL_GUID else guid, data)


def check_fragments(data: bytes) -> bytes:
    """Return a client's data if it is one or more whole fragments. Raises WsmanFault otherwise."""
    if not list(_fragments(data)):
        raise malformed("a PSRP fragment is missing")
    return data


class PipelineEnd:
    """Recognises the end of a pipeline in the fragments that pwsh sends for it."""

    def __init__(self) -> None:
        self._state_object: int | None = None

    def is_in(self, data: bytes) -> bool:
        """Return whether `data` completes the pipeline's last message. Pass all data, in order."""
        for object_id, flags, blob in _fragments(data):
            if flags & _START and int.from_bytes(blob[_MESSAGE_TYPE], "little") == PIPELINE_STATE:
                self._state_object = object_id
            if flags & _END and object_id == self._state_object:
                return True
        return False


def _fragments(data: bytes) -> Iterator[tuple[int, int, bytes]]:
    """Yield the object id, the flags and the contents of each fragment."""
    at = 0
    while at < len(data):
        start = at + _FRAGMENT_HEADER.size
        if start > len(data):
            raise malformed("a PSRP fragment is truncated")
        object_id, _, flags, size = _FRAGMENT_HEADER.unpack_from(data, at)
        at = start + size
        if at > len(data):
            raise malformed("a PSRP fragment is truncated")
        yield object_id, flags, data[start:at]
