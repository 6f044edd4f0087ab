"""Tokens, sessions, hosts and origins; and the API client of a read-only login."""

import pytest

from cli.errors import RequestRefused
from console.model.access import Access, Tokens, foreign_sender
from console.server.api import Api
from console.server.feed import Feed

TOKENS = Tokens("full", "read")


def test_only_valid_tokens_and_their_cookies_grant_access() -> None:
    assert [TOKENS.login(token) for token in ("full", "read")] == list(Access)
    assert [TOKENS.session(TOKENS.cookie(access)) for access in Access] == list(Access)
    assert {TOKENS.login(text) for text in ("", "FULL", "fül", TOKENS.cookie(Access.FULL))} == {
        None
    }
    assert {TOKENS.session(text) for text in ("", "full", "\udcff")} == {None}


def test_empty_token_admits_nobody() -> None:
    tokens = Tokens("full", "")

    assert tokens.login("") is None
    assert tokens.session(tokens.cookie(Access.READ_ONLY)) is None


@pytest.mark.parametrize(
    ("headers", "is_allowed"),
    [
        ({"host": "127.0.0.1:8481"}, True),
        ({"host": "[::1]:8481", "origin": "http://[::1]:8481"}, True),
        ({"host": "LOCALHOST:9", "origin": "http://localhost:9"}, True),
        ({"host": "lab.example", "origin": "https://lab.example"}, True),
        ({"host": "localhost", "sec-fetch-site": "cross-site", "sec-fetch-dest": "document"}, True),
        ({}, False),
        ({"host": "localhost.other.example"}, False),
        ({"host": "other.example", "origin": "http://other.example"}, False),
        ({"host": "localhost:8481", "origin": "http://localhost:8482"}, False),
        ({"host": "localhost", "origin": "null"}, False),
        ({"host": "localhost", "sec-fetch-site": "same-site", "sec-fetch-dest": "script"}, False),
    ],
)
def test_foreign_host_or_origin_is_detected(headers, is_allowed) -> None:
    assert (foreign_sender(headers, "https://lab.example") == "") is is_allowed


@pytest.mark.parametrize("method", ["POST", "PUT", "PATCH", "DELETE"])
async def test_read_only_client_sends_no_change(method) -> None:
    with pytest.raises(RequestRefused) as refusal:
        await Api(Feed(list), read_only=True).send(method, "/vms/vm1")

    assert refusal.value.code == "read-only-token"
