"""The server side of the NBD protocol, as far as QEMU's client needs it, without I/O.

It offers one export through the fixed newstyle handshake, with simple replies, flush and FUA. The
protocol is specified in `doc/proto.md` of the NBD project.
"""

import enum
import errno
import struct
from dataclasses import dataclass

from protocol.errors import ProtocolError

REQUEST_BYTES_MAX = 1 << 20

_OPTION_MAGIC = 0x49484156454F5054
_OPTION_REPLY_MAGIC = 0x3E889045565A9
_REQUEST_MAGIC, _REPLY_MAGIC = 0x25609513, 0x67446698
_FIXED_NEWSTYLE, _NO_ZEROES = 1, 2
_HAS_FLAGS, _SEND_FLUSH, _SEND_FUA = 1, 4, 8
_OPTION_INFO, _OPTION_GO = 6, 7
_OPTION_BYTES_MAX = 1 << 16
_ACK, _INFO, _UNSUPPORTED = 1, 3, 2**31 + 1
_INFO_EXPORT, _INFO_BLOCK_SIZE = 0, 3
_DISCONNECT, _FLAG_FUA = 2, 1

_OPTION = struct.Struct(">QII")
_REQUEST = struct.Struct(">IHHQQI")
_REPLY = struct.Struct(">IIQ")


class Command(enum.IntEnum):
    READ = 0
    WRITE = 1
    FLUSH = 3


class _Phase(enum.Enum):
    CLIENT_FLAGS = enum.auto()
    OPTIONS = enum.auto()
    TRANSMISSION = enum.auto()


@dataclass(frozen=True, slots=True)
class Request:
    """A valid request. `data` holds the bytes of a write."""

    cookie: int
    command: Command
    offset: int = 0
    length_bytes: int = 0
    is_fua: bool = False
    data: bytes = b""


class NbdServer:
    """One connection. Pass what arrives to `receive`, and send and remove what is in `output`.

    The client must align its requests to `block_bytes`.
    """

    def __init__(self, size_bytes: int, block_bytes: int) -> None:
        self._size_bytes = size_bytes
        self._block_bytes = block_bytes
        self._phase = _Phase.CLIENT_FLAGS
        self._input = bytearray()
        self.output = bytearray(b"NBDMAGIC")
        self.output += struct.pack(">QH", _OPTION_MAGIC, _FIXED_NEWSTYLE | _NO_ZEROES)

    def receive(self, data: bytes) -> list[Request]:
        """Return the requests that `data` completes, each of which needs a `reply`.

        Invalid requests are answered with an error. Raises ProtocolError if the stream is damaged.
        """
        self._input += data
        if self._phase is _Phase.CLIENT_FLAGS and len(self._input) >= 4:
            del self._input[:4]
            self._phase = _Phase.OPTIONS
        while self._phase is _Phase.OPTIONS and self._take_option():
            pass
        requests: list[Request] = []
        while self._phase is _Phase.TRANSMISSION and self._take_request(requests):
            pass
        return requests

    def reply(self, cookie: int, data: bytes | bytearray = b"", error: int = 0) -> None:
        """Complete a request, with the data if it is a read."""
        self.output += _REPLY.pack(_REPLY_MAGIC, error, cookie)
        self.output += data

    def _take_option(self) -> bool:
        if len(self._input) < _OPTION.size:
            return False
        magic, option, length = _OPTION.unpack_from(self._input)
        if magic != _OPTION_MAGIC or length > _OPTION_BYTES_MAX:
            raise ProtocolError("QEMU sent an invalid NBD option")
        if len(self._input) < _OPTION.size + length:
            return False
        del self._input[: _OPTION.size + length]
        if option not in (_OPTION_INFO, _OPTION_GO):
            self._reply_to_option(option, _UNSUPPORTED)
            return True
        flags, block = _HAS_FLAGS | _SEND_FLUSH | _SEND_FUA, self._block_bytes
        export = struct.pack(">HQH", _INFO_EXPORT, self._size_bytes, flags)
        limits = struct.pack(">HIII", _INFO_BLOCK_SIZE, block, block, REQUEST_BYTES_MAX)
        self._reply_to_option(option, _INFO, export)
        self._reply_to_option(option, _INFO, limits)
        self._reply_to_option(option, _ACK)
        if option == _OPTION_GO:
            self._phase = _Phase.TRANSMISSION
        return True

    def _reply_to_option(self, option: int, kind: int, data: bytes = b"") -> None:
        self.output += struct.pack(">QIII", _OPTION_REPLY_MAGIC, option, kind, len(data)) + data

    def _take_request(self, requests: list[Request]) -> bool:
        if len(self._input) < _REQUEST.size:
            return False
        magic, flags, command, cookie, offset, length = _REQUEST.unpack_from(self._input)
        end = _REQUEST.size + (length if command == Command.WRITE else 0)
        if magic != _REQUEST_MAGIC or end > _REQUEST.size + REQUEST_BYTES_MAX:
            raise ProtocolError("QEMU sent an invalid NBD request")
        if len(self._input) < end:
            return False
        data = bytes(self._input[_REQUEST.size : end])
        del self._input[:end]
        if command == Command.FLUSH:
            requests.append(Request(cookie, Command.FLUSH))
        elif command in (Command.READ, Command.WRITE) and self._is_valid_range(offset, length):
            is_fua = bool(flags & _FLAG_FUA)
            requests.append(Request(cookie, Command(command), offset, length, is_fua, data))
        elif command != _DISCONNECT:
            self.reply(cookie, error=errno.EINVAL)
        return True

    def _is_valid_range(self, offset: int, length: int) -> bool:
        is_aligned = offset % self._block_bytes == length % self._block_bytes == 0
        return is_aligned and 0 < length <= min(REQUEST_BYTES_MAX, self._size_bytes - offset)
