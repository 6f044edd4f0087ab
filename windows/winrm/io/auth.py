"""HTTP authentication: Basic for one request, or NTLM or CredSSP for an encrypted connection."""

import base64
import hmac
import os
import socket
from dataclasses import dataclass
from pathlib import Path

import spnego

from windows.winrm import access, encryption
from windows.winrm.faults import malformed

BASIC_CHALLENGE = 'Basic realm="WSMAN"'


@dataclass(frozen=True, slots=True)
class Verdict:
    """Whether a request may proceed, and the WWW-Authenticate headers of its response."""

    is_accepted: bool
    challenges: tuple[str, ...] = ()


REFUSED = Verdict(False, ("Negotiate",))


def configure_ntlm(node: str, password: str, path: Path) -> None:
    """Write the accounts to `path` for pyspnego, which takes its settings from the environment."""
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(access.ntlm_user_file(node, password, machine=socket.gethostname()))
    os.environ["NTLM_USER_FILE"] = str(path)
    os.environ["NETBIOS_COMPUTER_NAME"] = node.upper()
    os.environ["LM_COMPAT_LEVEL"] = "5"  # NTLMv2 only


class ConnectionAuth:
    """The authentication state of one TCP connection."""

    def __init__(self, node: str, password: str) -> None:
        self._node, self._password = node, password
        self._context: spnego.ContextProxy | None = None

    @property
    def is_delegated(self) -> bool:
        """Whether the client has handed over its credentials, which allows a second hop."""
        return (session := self._session()) is not None and session.protocol == "credssp"

    def check(self, authorization: str, *, accepts_credssp: bool, accepts_basic: bool) -> Verdict:
        """Process a request's Authorization header, which may be empty."""
        scheme, _, token = authorization.partition(" ")
        if not scheme:
            self._context = self._session()  # the client has given up an unfinished exchange
            return Verdict(True) if self._context else REFUSED
        if scheme.lower() in ("negotiate", "ntlm") or (
            accepts_credssp and scheme.lower() == "credssp"
        ):
            return self._step(scheme, token.strip())
        self._context = None
        is_basic = accepts_basic and scheme.lower() == "basic"
        is_valid = is_basic and access.is_valid_basic(token.strip(), self._node, self._password)
        return Verdict(True) if is_valid else REFUSED

    def decrypt(self, body: bytes) -> bytes:
        """Return the message in an encrypted body. Raises WsmanFault if it does not verify."""
        if self.is_delegated:
            signature, ciphertext = b"", encryption.unframe_credssp(body)
        else:
            signature, ciphertext = encryption.unframe(body)
        if (session := self._session()) is None:
            raise malformed("it is encrypted, but this connection has no NTLM session")
        try:
            return session.unwrap_winrm(signature, ciphertext)
        except Exception:  # see `_step`
            self._context = None  # its key stream has advanced
            raise malformed("it was not encrypted with this connection's session key") from None

    def encrypt(self, message: bytes) -> tuple[bytes, str]:
        """Return the body and content type that answer a request that `decrypt` accepted."""
        assert self._context is not None
        if not self.is_delegated:
            wrapped = self._context.wrap_winrm(message)
            return encryption.frame(wrapped.header, wrapped.data), encryption.CONTENT_TYPE
        parts = []
        for start in range(0, len(message), encryption.CREDSSP_PART_BYTES):
            piece = message[start : start + encryption.CREDSSP_PART_BYTES]
            wrapped = self._context.wrap_winrm(piece)
            parts.append(
                encryption.part(
                    encryption.CREDSSP_PROTOCOL, len(piece), wrapped.header, wrapped.data
                )
            )
        return encryption.frame_credssp(parts)

    def _session(self) -> spnego.ContextProxy | None:
        return self._context if self._context is not None and self._context.complete else None

    def _step(self, scheme: str, text: str) -> Verdict:
        try:
            token = base64.b64decode(text, validate=True)
            if self._context is None or self._context.complete:
                self._context = _new_context(scheme, token)
            reply = self._context.step(token)
        except Exception:  # on a malformed token, pyspnego's parsers raise errors of many types
            self._context = None
            return REFUSED
        if self.is_delegated and not _has_password(self._context, self._password):
            self._context = None
            return REFUSED
        challenges = (f"{scheme} {base64.b64encode(reply).decode()}",) if reply else ()
        return Verdict(self._context.complete, challenges)


def _has_password(context: spnego.ContextProxy, password: str) -> bool:
    """Return whether the credentials that CredSSP delegated have this password."""
    delegated = getattr(context.get_extra_info("client_credential"), "password", "")
    return hmac.compare_digest(delegated.encode(errors="replace"), password.encode())


def _new_context(scheme: str, token: bytes) -> spnego.ContextProxy:
    """Return an acceptor for NTLM tokens: inside CredSSP, wrapped in SPNEGO, or bare."""
    if scheme.lower() == "credssp":
        inner = _new_context("Negotiate", b"")
        return spnego.server(protocol="credssp", credssp_negotiate_context=inner)
    if not token.startswith(b"NTLMSSP\0"):
        return spnego.server(protocol="negotiate", options=spnego.NegotiateOptions.use_negotiate)
    return spnego.server(protocol="ntlm", options=spnego.NegotiateOptions.use_ntlm)
