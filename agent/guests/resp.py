"""The subset of RESP, the Redis protocol, that the service guest supports.

The result of `parse_request` does not depend on how the input was fragmented.
"""

import re
from dataclasses import dataclass

from agent.guests.keys import KeyValueStore
from agent.guests.requests import REQUEST_BYTES_MAX, RequestContext

_NUMBER = re.compile(rb"-?[0-9]{1,9}")
_INTEGER = re.compile(rb"0|-?[1-9][0-9]{0,18}")
_INTEGER_MAX = 2**63 - 1
_ARITY = {
    b"PING": range(1, 3),
    b"ECHO": range(2, 3),
    b"SET": range(3, 4),
    b"GET": range(2, 3),
    b"INCR": range(2, 3),
    b"DEL": range(2, REQUEST_BYTES_MAX),
    b"COMMAND": range(1, REQUEST_BYTES_MAX),
    b"INFO": range(1, REQUEST_BYTES_MAX),
}
"""Allowed argument counts per command, including the command name."""


@dataclass(frozen=True, slots=True)
class RespRequest:
    """A request of `length` bytes. If `error` is set, it is malformed and ends the connection."""

    length: int
    args: tuple[bytes, ...] = ()
    error: str = ""

    @property
    def is_last(self) -> bool:
        return bool(self.error)

    def respond(self, context: RequestContext) -> bytes:
        if self.error:
            return _error(f"ERR Protocol error: {self.error}")
        if not self.args:
            return b""
        name, args = self.args[0].upper(), self.args[1:]
        if name not in _ARITY:
            return _error(f"ERR unknown command {name[:32].decode('latin-1')!a}")
        if len(self.args) not in _ARITY[name]:
            return _error(f"ERR wrong number of arguments for {name.decode()}")
        match name:
            case b"PING":
                return _bulk_string(args[0]) if args else b"+PONG\r\n"
            case b"ECHO":
                return _bulk_string(args[0])
            case b"GET":
                return _bulk_string(context.keys.get(args[0]))
            case b"SET":
                return b"+OK\r\n" if context.keys.set(args[0], args[1]) else _OUT_OF_MEMORY
            case b"INCR":
                return _increment(context.keys, args[0])
            case b"DEL":
                return b":%d\r\n" % sum(context.keys.delete(arg) for arg in args)
            case b"INFO":
                return _bulk_string(
                    b"# Stats\r\ntotal_commands_processed:%d\r\n" % context.answered
                )
        return b"*0\r\n"  # COMMAND: an empty command list


def parse_request(data: bytes) -> RespRequest | None:
    """Parse the first request in `data`. Return None if it is incomplete."""
    try:
        request = _parse(data[:REQUEST_BYTES_MAX])
    except ValueError as error:
        return RespRequest(len(data), error=str(error))
    if request is None and len(data) >= REQUEST_BYTES_MAX:
        return RespRequest(len(data), error=f"request exceeds {REQUEST_BYTES_MAX} bytes")
    return request


def _parse(data: bytes) -> RespRequest | None:
    """Parse one request, or return None if it is incomplete. Raises ValueError if malformed."""
    if not data.startswith(b"*"):  # inline command
        line, end, _ = data.partition(b"\n")
        return RespRequest(len(line) + 1, tuple(line.split())) if end else None
    if (head := _parse_length(data, 0)) is None:
        return None
    count, at = head
    args: list[bytes] = []
    while len(args) < count:
        if at < len(data) and data[at] != ord("$"):
            raise ValueError("expected '$' before an argument")
        if (head := _parse_length(data, at)) is None:
            return None
        length, at = head
        if length < 0:
            raise ValueError("negative bulk length")
        if len(data) < at + length + 2:
            return None
        if data[at + length : at + length + 2] != b"\r\n":
            raise ValueError("bulk string is longer than its declared length")
        args.append(data[at : at + length])
        at += length + 2
    return RespRequest(at, tuple(args))


def _parse_length(data: bytes, at: int) -> tuple[int, int] | None:
    """Parse the number after the type byte at `at`. Return it and the offset of the next line."""
    end = data.find(b"\r\n", at)
    if end < 0:
        return None
    if not _NUMBER.fullmatch(data, at + 1, end):
        raise ValueError("invalid length")
    return int(data[at + 1 : end]), end + 2


def _increment(keys: KeyValueStore, key: bytes) -> bytes:
    before = keys.get(key)
    before = b"0" if before is None else before
    if not _INTEGER.fullmatch(before) or not -_INTEGER_MAX - 2 < int(before) < _INTEGER_MAX:
        return _error("ERR value is not an integer or out of range")
    after = b"%d" % (int(before) + 1)
    return b":%s\r\n" % after if keys.set(key, after) else _OUT_OF_MEMORY


def _bulk_string(data: bytes | None) -> bytes:
    return b"$-1\r\n" if data is None else b"$%d\r\n%s\r\n" % (len(data), data)


def _error(message: str) -> bytes:
    return f"-{message}\r\n".encode()


_OUT_OF_MEMORY = _error("OOM not enough VM memory for this key: delete keys or use a larger VM")
