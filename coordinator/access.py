"""Authorisation of API requests, by bearer token or by the user who owns the peer's socket."""

import enum
import hashlib
import hmac
from collections.abc import Callable
from dataclasses import dataclass, field

READ_METHODS = frozenset({"GET", "HEAD"})
NODE_TOKEN_ROUTES = tuple(
    f"/nodes/{{node}}/{action}" for action in ("pause", "resume", "stop", "start")
)
"""What a node's token allows for that node, besides reading."""


class Verdict(enum.Enum):
    ALLOWED = enum.auto()
    NO_TOKEN = enum.auto()
    WRONG_TOKEN = enum.auto()
    READ_ONLY = enum.auto()


@dataclass(frozen=True, slots=True)
class Tokens:
    """The tokens that the API accepts. An empty one matches nothing."""

    full: str = field(default="", repr=False)
    read_only: str = field(default="", repr=False)


def node_token(full_token: str, node: str) -> str:
    """Derive the token with which a node's host stops and starts it. Nothing needs to store it."""
    return _signed(full_token, _digest(node).hex())


def _signed(full_token: str, subject: str) -> str:
    return f"{subject}.{hmac.digest(full_token.encode(), _digest(subject), 'sha256').hex()}"


def authorize(
    tokens: Tokens, method: str, authorization: str, is_owner: Callable[[], bool], node: str = ""
) -> Verdict:
    """Decide on a request, given its Authorization header ("" if it has none).

    A valid token decides, so the owner can restrict a program by giving it the read-only token. An
    invalid one does not lock the owner out, whose environment may hold another lab's token.

    `node` is the node that the request names, if it is for one of `NODE_TOKEN_ROUTES`.
    """
    scheme, _, rest = authorization.strip().partition(" ")
    given = rest.strip() if scheme.lower() == "bearer" else ""
    is_full, is_read_only = _matches(given, tokens.full), _matches(given, tokens.read_only)
    if tokens.full and _matches(given, _signed(tokens.full, given.partition(".")[0])):
        if node and _matches(given, node_token(tokens.full, node)):
            return Verdict.ALLOWED
        is_read_only = True
    if is_read_only:
        return Verdict.ALLOWED if method in READ_METHODS else Verdict.READ_ONLY
    if is_full or is_owner():
        return Verdict.ALLOWED
    return Verdict.WRONG_TOKEN if given else Verdict.NO_TOKEN


def _matches(given: str, token: str) -> bool:
    """Compare in constant time. Hashing first also hides the token's length."""
    return bool(token) and hmac.compare_digest(_digest(given), _digest(token))


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode(errors="backslashreplace")).digest()
