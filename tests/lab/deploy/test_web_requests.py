"""Which bytes the proxy of a lab's etcd forwards."""

import pytest

from lab.deploy.web_requests import WebRequestFilter

HOST = "Host: 127.0.0.1:2379"
ORIGIN = "Origin: http://page.invalid"


def request(*headers, body="{}"):
    lines = ("POST /v3/kv/put HTTP/1.1", *headers, f"Content-Length: {len(body)}", "", body)
    return "\r\n".join(lines).encode()


@pytest.mark.parametrize(
    "headers",
    [
        (HOST, ORIGIN),
        (HOST, "oRiGiN: null"),
        ("Host: page.invalid:2379",),
        (HOST, "Sec-Fetch-Site: cross-site"),
        (HOST, ORIGIN, "Upgrade: websocket"),
        (HOST, "not a header"),
    ],
)
def test_request_of_a_web_page_is_refused_also_on_a_used_connection(headers):
    used = WebRequestFilter()

    assert used.admits(request(HOST))
    assert not used.admits(request(*headers))
    assert not WebRequestFilter().admits(request(*headers))
    assert not WebRequestFilter().admits(request(HOST) + request(*headers))


def test_last_byte_of_a_refused_head_is_never_forwarded():
    *head, last = request(HOST, ORIGIN, body="")
    requests = WebRequestFilter()

    assert all(requests.admits(bytes([byte])) for byte in head)
    assert not requests.admits(bytes([last]))


@pytest.mark.parametrize(
    "chunks",
    [
        [request(HOST, body=f"\r\n{ORIGIN}\r\n\r\n"), request("Host: localhost:2379")],
        [b"GET /version HTTP/1.0\r\n\r\n"],
        [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4", b"\0\xff\n\n"],
        [request(HOST, "Upgrade: websocket", body=""), b"\x81\0\n\n"],
    ],
    ids=["http", "http-1.0", "grpc", "websocket"],
)
def test_other_clients_are_admitted(chunks):
    assert all(map(WebRequestFilter().admits, chunks))
