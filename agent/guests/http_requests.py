"""The subset of HTTP/1.1 that the service guest supports.

`/` reports the connection's running totals, and `/processor` the guest's processor. The result of
`parse_request` does not depend on how the input was fragmented.
"""

import json
import re
from dataclasses import dataclass

from agent.guests.requests import REQUEST_BYTES_MAX, RequestContext

_TOKEN = rb"[!#$%&'*+.^_`|~0-9A-Za-z-]+"
_LINE = re.compile(rb"(" + _TOKEN + rb") ([!-~]+) HTTP/1\.([01])")
_NAME = re.compile(_TOKEN)
_VALUE = re.compile(rb"[\t -~\x80-\xff]*")
_LENGTH = re.compile(rb"[0-9]{1,9}")
_STATUS = {
    200: "OK",
    400: "Bad Request",
    404: "Not Found",
    405: "Method Not Allowed",
    413: "Content Too Large",
    431: "Request Header Fields Too Large",
}


def _totals_page(context: RequestContext) -> dict[str, object]:
    return {
        "epoch": context.epoch,
        "requests": context.received.requests,
        "bytes": context.received.count,
        "crc32": f"{context.received.crc32:08x}",
    }


def _processor_page(context: RequestContext) -> dict[str, object]:
    processor = context.processor
    return {} if processor is None else {"name": processor.name, "features": processor.features}


_PAGES = {b"/": _totals_page, b"/processor": _processor_page}


@dataclass(frozen=True, slots=True)
class HttpRequest:
    """A request of `length` bytes and its response status. `is_last` closes the connection."""

    length: int
    status: int
    is_last: bool
    wants_body: bool = True
    page: bytes = b"/"

    def respond(self, context: RequestContext) -> bytes:
        if self.status == 200:
            kind = "application/json"
            body = json.dumps(_PAGES[self.page](context))
        else:
            kind, body = "text/plain", _STATUS[self.status]
        lines = [
            f"HTTP/1.1 {self.status} {_STATUS[self.status]}",
            f"Content-Type: {kind}",
            f"Content-Length: {len(body) + 1}",
            f"Connection: {'close' if self.is_last else 'keep-alive'}",
            *(["Allow: GET, HEAD"] if self.status == 405 else []),
        ]
        return ("\r\n".join(lines) + "\r\n\r\n" + (f"{body}\n" if self.wants_body else "")).encode()


def parse_request(data: bytes) -> HttpRequest | None:
    """Parse the first request in `data`. Return None if it is incomplete.

    A malformed or oversized request gets an error status and closes the connection.
    """
    end = data.find(b"\r\n\r\n", 0, REQUEST_BYTES_MAX)
    if end < 0:
        return None if len(data) < REQUEST_BYTES_MAX else HttpRequest(len(data), 431, True)
    line, *lines = data[:end].split(b"\r\n")
    request_line, headers = _LINE.fullmatch(line), _parse_headers(lines)
    if request_line is None or headers is None:
        return HttpRequest(len(data), 400, True)
    method, target, version = request_line.groups()
    body = headers.get(b"content-length", b"0")
    has_host = b"host" in headers or version == b"0"
    if not _LENGTH.fullmatch(body) or b"transfer-encoding" in headers or not has_host:
        return HttpRequest(len(data), 400, True)
    length = end + 4 + int(body)
    if length > REQUEST_BYTES_MAX:
        return HttpRequest(len(data), 413, True)
    if length > len(data):
        return None
    options = {token.strip() for token in headers.get(b"connection", b"").lower().split(b",")}
    is_last = b"close" in options or (version == b"0" and b"keep-alive" not in options)
    if method not in (b"GET", b"HEAD"):
        return HttpRequest(length, 405, is_last)
    page = target.split(b"?")[0]
    return HttpRequest(length, 200 if page in _PAGES else 404, is_last, method == b"GET", page)


def _parse_headers(lines: list[bytes]) -> dict[bytes, bytes] | None:
    """Parse headers by lower-case name. Return None if one is malformed or two conflict."""
    headers: dict[bytes, bytes] = {}
    for line in lines:
        name, colon, value = line.partition(b":")
        name, value = name.lower(), value.strip(b" \t")
        if not colon or not _NAME.fullmatch(name) or not _VALUE.fullmatch(value):
            return None
        if name in (b"host", b"content-length") and headers.get(name, value) != value:
            return None
        headers[name] = headers[name] + b"," + value if name == b"connection" in headers else value
    return headers
