"""The agent's TLS identity: a key and a self-signed certificate, kept in memory while it runs.

The coordinator gives each side of a migration the other's certificate, and each accepts only that
one. The `openssl` program generates them in parallel with agent startup; a library would cost every
agent 13 MiB and 0.1 s.
"""

import contextlib
import functools
import os
import ssl
import subprocess
from collections.abc import Iterable
from typing import Self

from agent.io.log import Logger
from protocol.errors import Refused
from protocol.io.kernel import memfd_create

GENERATE_TIMEOUT_S = 10.0
PEM_HEADER = b"-----BEGIN CERTIFICATE-----"
OPENSSL_COMMAND = (
    *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
    *("-nodes", "-subj", "/CN=hvlab", "-days", "36500", "-keyout", "-", "-out", "-"),
)

_NO_CHECK_TIME = 0x200000
"""X509_V_FLAG_NO_CHECK_TIME, which Python does not expose."""


class Credentials:
    """A private key, which never leaves this process, and its certificate."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> Self:
        """Start generating the key in the background. The first use waits for it."""
        with contextlib.suppress(OSError):  # reported on first use
            self._process = subprocess.Popen(
                OPENSSL_COMMAND,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        return self

    @functools.cached_property
    def certificate(self) -> bytes:
        """The certificate in DER format; empty if it could not be generated."""
        offset = self._pem.find(PEM_HEADER)
        if offset < 0:
            Logger().warning("no-certificate", reason="openssl failed to generate one")
            return b""
        return ssl.PEM_cert_to_DER_cert(self._pem[offset:].decode())

    @functools.cached_property
    def _pem(self) -> bytes:
        if self._process is None:
            self.start()
        if self._process is None:
            return b""
        with self._process as process:
            try:
                output, _ = process.communicate(timeout=GENERATE_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                return b""
        return output if process.returncode == 0 else b""

    def context(self, peers: Iterable[bytes], *, is_server: bool) -> ssl.SSLContext:
        """Return a TLS 1.3 context that accepts only the certificates in `peers`.

        Raises `Refused` if this node or the peer has no certificate.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = False  # the pinned certificate identifies the peer
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= _NO_CHECK_TIME  # the nodes' clocks may differ
        if is_server:
            # Sessions are never resumed, and unread tickets would turn a close into a reset.
            context.num_tickets = 0
        for peer in filter(None, peers):
            with contextlib.suppress(ssl.SSLError):  # an invalid certificate admits no peer
                context.load_verify_locations(cadata=peer)
        if not self.certificate or not context.cert_store_stats()["x509"]:
            subject = "The other node" if self.certificate else "This node"
            raise Refused(
                f"{subject} has no certificate, which encryption requires: install openssl on it "
                "and restart its agent, or migrate without --encrypt."
            )
        # ssl loads keys only from files, so use an anonymous in-memory file.
        fd = memfd_create("key")
        try:
            os.write(fd, self._pem)
            context.load_cert_chain(f"/proc/self/fd/{fd}")
        finally:
            os.close(fd)
        return context
