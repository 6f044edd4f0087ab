"""Finds the requests of web pages in what a client sends to etcd.

The owner's browser passes the check of the socket's owner, and etcd obeys any origin. A browser
reuses a connection, and sends no Origin with some requests, so every request is checked.
"""

import h11

from console.model.access import foreign_sender

_REASON = (
    b"etcd takes no requests from web pages, so it refuses a foreign Origin or Host: use etcdctl "
    b"or curl, with the member's IP address.\n"
)
REFUSAL = (
    b"HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n"
    b"Content-Length: %d\r\n\r\n%s" % (len(_REASON), _REASON)
)
HTTP2_PREFACE_METHOD = b"PRI"


class WebRequestFilter:
    """Follows the HTTP/1 requests of one connection."""

    def __init__(self) -> None:
        self._http = h11.Connection(h11.SERVER)
        self._has_left_http1 = False

    def admits(self, data: bytes) -> bool:
        """Return whether the next bytes may be forwarded. Malformed HTTP may not."""
        try:
            return self._has_left_http1 or self._check(data)
        except h11.RemoteProtocolError:
            return False

    def _check(self, data: bytes) -> bool:
        self._http.receive_data(data)
        while (event := self._http.next_event()) is not h11.NEED_DATA:
            if isinstance(event, h11.Request):
                # gRPC. No browser speaks HTTP/2 without TLS.
                if event.method == HTTP2_PREFACE_METHOD and event.target == b"*":
                    self._has_left_http1 = True
                    break
                headers = {name.decode(): value.decode("latin-1") for name, value in event.headers}
                if foreign_sender({"host": "localhost"} | headers):  # HTTP/1.0 needs no Host
                    return False
                if headers.get("upgrade", "").lower() == "websocket":
                    self._has_left_http1 = True
                    break
            elif isinstance(event, h11.EndOfMessage):
                # h11 would wait for the response, which it never sees.
                rest, _ = self._http.trailing_data
                self._http = h11.Connection(h11.SERVER)
                if rest:
                    self._http.receive_data(rest)
        return True
