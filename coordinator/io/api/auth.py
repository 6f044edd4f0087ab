"""Loads the API's tokens, and checks each request against them and against its peer's owner."""

import stat
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from aiohttp import hdrs, web

from coordinator.access import NODE_TOKEN_ROUTES, Tokens, Verdict, authorize
from coordinator.io.api.route import Reply, error
from protocol.error_codes import ErrorCode
from protocol.io.peer_owner import PeerOwners
from protocol.io.text_file import read_text_file
from protocol.tokens import TOKEN_VARIABLE, parse_token

FILE_BYTES_MAX = 64 * 1024
REMEDY = (
    "the lab's owner prints one with hvlab token, in a Compose lab with docker compose exec "
    "console hvlab token. For a cluster across machines, it is in the admin folder that hvlab "
    "hosts init wrote, and a coordinator started by hand takes it as --token-file. Set "
    f"{TOKEN_VARIABLE} to it, or send the header 'Authorization: Bearer TOKEN'."
)
WRONG_TOKEN = f"it sent a token that is not valid for this cluster: check its {TOKEN_VARIABLE}"
REFUSALS = {
    Verdict.NO_TOKEN: error(
        ErrorCode.TOKEN_REQUIRED,
        f"This connection is not known to come from the lab's owner, so it needs a token: {REMEDY}",
    ),
    Verdict.WRONG_TOKEN: error(
        ErrorCode.INVALID_TOKEN, f"The token is not valid for this lab: {REMEDY}"
    ),
    Verdict.READ_ONLY: error(
        ErrorCode.READ_ONLY_TOKEN,
        "The token is read-only and allows only GET requests: use the full token, which hvlab "
        "token prints.",
    ),
}


@dataclass(frozen=True, slots=True)
class Authenticator:
    """Admits the holders of `tokens`, and the user `owner_uid` without a token."""

    tokens: Tokens
    owner_uid: int
    peers: PeerOwners
    on_failure: Callable[[str, str], None] = lambda address, cause: None
    """Receives the address of each client that is refused for a wrong token."""

    def refusal(self, request: web.Request) -> Reply | None:
        """Return the error to answer with, or None if the request is allowed."""
        header = request.headers.get(hdrs.AUTHORIZATION, "")
        resource = request.match_info.route.resource
        is_node_route = resource is not None and resource.canonical.endswith(NODE_TOKEN_ROUTES)
        node = request.match_info["node"] if is_node_route else ""
        verdict = authorize(
            self.tokens, request.method, header, lambda: self._is_owner(request), node
        )
        if verdict is Verdict.WRONG_TOKEN:
            self.on_failure(request.remote or "", WRONG_TOKEN)
        return None if verdict is Verdict.ALLOWED else REFUSALS[verdict]

    def _is_owner(self, request: web.Request) -> bool:
        peer, local = request.get_extra_info("peername"), request.get_extra_info("sockname")
        return bool(peer and local) and self.peers.uid(peer[:2], local[:2]) == self.owner_uid


def load_tokens(
    full_file: Path | None, read_only_file: Path | None, env: Mapping[str, str]
) -> Tokens:
    """Return the configured tokens, which may be empty. Raises ValueError.

    The environment supplies the full token unless a file does.
    """
    if full_file is None:
        full = parse_token(env.get(TOKEN_VARIABLE, ""), TOKEN_VARIABLE)
    else:
        full = _read_token(full_file)
    read_only = "" if read_only_file is None else _read_token(read_only_file)
    if full and full == read_only:
        raise ValueError("the full and the read-only token are the same: use two different tokens")
    return Tokens(full, read_only)


def _read_token(path: Path) -> str:
    if not (token := parse_token(_read_private(path, "token"), str(path))):
        raise ValueError(f"the token file {path} is empty: write a token to it")
    return token


def read_password(path: Path) -> str:
    """Return the one line of a password file, without its line ending. Raises ValueError."""
    password = _read_private(path, "password").strip("\n")
    if not password or "\n" in password:
        raise ValueError(f"invalid password file {path}: expected one line with the password")
    return password


def _read_private(path: Path, kind: str) -> str:
    try:
        mode = stat.S_IMODE(path.stat().st_mode)
        text = read_text_file(path, FILE_BYTES_MAX)
    except OSError as exc:
        raise ValueError(f"cannot read the {kind} file {path}: {exc.strerror}") from exc
    if mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise ValueError(
            f"other users have access to the {kind} file {path} (mode {mode:o}): run chmod 600 on "
            "it"
        )
    return text
