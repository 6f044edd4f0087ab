"""By what an agent is known on encrypted connections: a key and a certificate of its own, for as
long as it runs, and in its memory alone.

Nobody signs them. A coordinator tells both ends of a migration the other's certificate, and each
lets only that one in. They are made by the program `openssl`, beside the agent's start: a library
for it would cost every agent of a lab 13 MiB and a tenth of a second.
"""

import contextlib
import functools
import os
import ssl
import subprocess
from collections.abc import Iterable
from typing import Self

from agent.io.log import Log
from protocol.errors import Refused
from protocol.io.kernel import memfd_create

MADE_WITHIN_S = 10.0
BEGINS = b"-----BEGIN CERTIFICATE-----"
MAKE = (
    *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
    *("-nodes", "-subj", "/CN=hvlab", "-days", "36500", "-keyout", "-", "-out", "-"),
)

_WHATEVER_THE_TIME = 0x200000
"""X509_V_FLAG_NO_CHECK_TIME, for which Python has no name."""


class Credentials:
    """A key, which stays here, and its certificate, which others are told."""

    def __init__(self) -> None:
        self._making: subprocess.Popen[bytes] | None = None

    def begun(self) -> Self:
        """They are being made while something else is done; whoever needs them first waits."""
        with contextlib.suppress(OSError):  # said when they are needed
            self._making = subprocess.Popen(
                MAKE,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        return self

    @functools.cached_property
    def certificate(self) -> bytes:
        """In DER; empty where this machine cannot make one."""
        begins = self._made.find(BEGINS)
        if begins < 0:
            Log().warning("no-certificate", reason="the program openssl did not make one")
            return b""
        return ssl.PEM_cert_to_DER_cert(self._made[begins:].decode())

    @functools.cached_property
    def _made(self) -> bytes:
        if self._making is None:
            self.begun()
        if self._making is None:
            return b""
        with self._making as making:
            try:
                made, _ = making.communicate(timeout=MADE_WITHIN_S)
            except subprocess.TimeoutExpired:
                making.kill()
                return b""
        return made if making.returncode == 0 else b""

    def context(self, peers: Iterable[bytes], *, is_server: bool) -> ssl.SSLContext:
        """TLS 1.3 with whoever has the key to one of these certificates. `Refused` if that cannot
        be.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = False  # who it is says the certificate itself
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= _WHATEVER_THE_TIME  # nobody compares clocks of two machines
        if is_server:
            # Nobody resumes a session; unread tickets would reset a connection that is closed.
            context.num_tickets = 0
        for peer in filter(None, peers):
            with contextlib.suppress(ssl.SSLError):  # bytes that are none let nobody in
                context.load_verify_locations(cadata=peer)
        if not self.certificate or not context.cert_store_stats()["x509"]:
            whose = "The other node" if self.certificate else "This node"
            raise Refused(
                f"{whose} has no certificate, without which nothing is encrypted: install openssl "
                "there and start its agent anew, or migrate without --encrypt."
            )
        # It is taken from files only; this one has no name and is in memory.
        fd = memfd_create("key")
        try:
            os.write(fd, self._made)
            context.load_cert_chain(f"/proc/self/fd/{fd}")
        finally:
            os.close(fd)
        return context
