"""Authorisation of API requests, by bearer token or by the user who owns the peer's socket."""

import enum
import hashlib
import hmac
from collections.abc import Callable
from dataclasses import dataclass, field

READ_METHODS = frozenset({"GET", "HEAD"})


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


def authorize(
    tokens: Tokens, method: str, authorization: str, is_owner: Callable[[], bool]
) -> Verdict:
    """Decide on a request, given its Authorization header ("" if it has none).

    A valid token decides, so the owner can restrict a program by giving it the read-only token. An
    invalid one does not lock the owner out, whose environment may hold another lab's token.
    """
    scheme, _, rest = authorization.strip().partition(" ")
    given = rest.strip() if scheme.lower() == "bearer" else ""
    is_full, is_read_only = _matches(given, tokens.full), _matches(given, tokens.read_only)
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
