"""TLS contexts for the HTTP API and etcd, and plain explanations of failed handshakes.

Every function that reads a file raises ValueError with the cause and the remedy.
"""

import contextlib
import re
import socket
import ssl
import stat
from pathlib import Path

from protocol.io.text_file import read_text_file
from protocol.units import MIB

CA_VARIABLE = "HVLAB_CA_FILE"
"""Names the file with the CA certificates that API clients trust, instead of the system's."""

FILE_BYTES_MAX = 4 * MIB
ALERT_TIMEOUT_S = 1.0
DER_SEQUENCE = b"\x30\x82"
PEM_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----")

# OpenSSL's X509_V_ERR_ codes.
NOT_YET_VALID, EXPIRED, HOSTNAME_MISMATCH, ADDRESS_MISMATCH = 9, 10, 62, 64


def client_context(
    ca_file: Path | None, cert_file: Path | None = None, key_file: Path | None = None
) -> ssl.SSLContext:
    """Return a context that trusts only `ca_file`, or the system's CAs if that is None."""
    if ca_file is None:
        context = ssl.create_default_context()
    else:
        try:
            context = ssl.create_default_context(cadata=_read_certificates(ca_file, "CA file"))
        except ssl.SSLError:
            raise ValueError(f"the CA file {ca_file} is damaged: copy it again") from None
    # From 3.13 on, Python would refuse a CA without a key usage, as `openssl req -x509` makes it.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if cert_file is not None:
        _load_identity(context, cert_file, key_file or cert_file)
    return context


def server_context(cert_file: Path, key_file: Path | None) -> ssl.SSLContext:
    """Return a server's context. Without `key_file`, the key must be in `cert_file`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.num_tickets = 0  # our clients do not resume sessions
    _load_identity(context, cert_file, key_file or cert_file)
    return context


def explain_handshake(error: ssl.SSLError, ca_setting: str) -> str:
    """Return why a client's handshake failed, and the remedy.

    `ca_setting` is the option or variable with which the user names the CA file.
    """
    if isinstance(error, ssl.SSLCertVerificationError):
        if error.verify_code in (HOSTNAME_MISMATCH, ADDRESS_MISMATCH):
            return (
                "its certificate is for another name or address: use one that the certificate "
                "lists, or issue a new certificate"
            )
        if error.verify_code in (NOT_YET_VALID, EXPIRED):
            state = "has expired" if error.verify_code == EXPIRED else "is not valid yet"
            return f"its certificate {state}: check this machine's clock, or issue a new one"
        return (
            f"its certificate is not trusted ({error.verify_message}): set {ca_setting} to the "
            "certificate of the CA that signed it"
        )
    reason = reason_of(error)
    if reason in ("wrong version number", "record layer failure", "packet length too long"):
        return "it does not speak TLS: use an http:// URL, or give the server a certificate"
    return f"the TLS handshake failed ({reason})"


def repeat_handshake(context: ssl.SSLContext, host: str, port: int) -> ssl.SSLError | None:
    """Connect to an HTTPS server again, blocking. Return its alert if it refuses our certificate.

    asyncio loses alerts in both directions: it does not send ours when it refuses a certificate,
    and in TLS 1.3 it often reports the server's as a lost connection. That hides the cause.
    """
    try:
        with (
            socket.create_connection((host, port), ALERT_TIMEOUT_S) as sock,
            context.wrap_socket(sock, server_hostname=host) as connection,
        ):
            with contextlib.suppress(OSError):
                connection.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
            connection.recv(1)
    except OSError as exc:
        if isinstance(exc, ssl.SSLError) and is_certificate_alert(exc):
            return exc
    return None


def is_certificate_alert(error: ssl.SSLError) -> bool:
    """Return whether the peer said that it refuses our certificate."""
    reason = reason_of(error)
    causes = ("certificate", "unknown ca", "decrypt error")  # the last: a CA of the same name
    return "alert" in reason and any(cause in reason for cause in causes)


def reason_of(error: ssl.SSLError) -> str:
    """Return OpenSSL's reason in words, such as "tlsv1 alert unknown ca"."""
    return str(getattr(error, "reason", None) or "connection closed").lower().replace("_", " ")


def _read_certificates(path: Path, what: str) -> str | bytes:
    """Return the certificates of a PEM or DER file, without any text around them."""
    try:
        if path.is_file():
            with path.open("rb") as file:
                if file.read(2) == DER_SEQUENCE:
                    return DER_SEQUENCE + file.read(FILE_BYTES_MAX)
        raw_bodies = PEM_CERTIFICATE.findall(read_text_file(path, FILE_BYTES_MAX))
    except OSError as exc:
        raise ValueError(f"cannot read the {what} {path}: {exc.strerror}") from exc
    if not raw_bodies or not all(body.isascii() for body in raw_bodies):
        raise ValueError(
            f"the {what} {path} holds no certificate: expected a block that starts with "
            "-----BEGIN CERTIFICATE-----"
        )
    bodies = ("\n".join(body.split()) for body in raw_bodies)
    return "".join(
        f"-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n" for body in bodies
    )


def _load_identity(context: ssl.SSLContext, cert_file: Path, key_file: Path) -> None:
    def refuse_password() -> bytes:  # otherwise OpenSSL would prompt on the terminal
        raise ValueError(
            f"the private key in {key_file} is encrypted: decrypt it with openssl pkey"
        )

    _read_certificates(cert_file, "certificate file")
    try:
        mode = stat.S_IMODE(key_file.stat().st_mode)
        if "PRIVATE KEY-----" not in read_text_file(key_file, FILE_BYTES_MAX):
            raise ValueError(f"{key_file} holds no private key in PEM format: name the key's file")
    except OSError as exc:
        raise ValueError(f"cannot read the key file {key_file}: {exc.strerror}") from exc
    if mode & (stat.S_IRWXG | stat.S_IRWXO):
        raise ValueError(
            f"other users have access to the key file {key_file} (mode {mode:o}): run chmod 600 "
            "on it"
        )
    try:
        context.load_cert_chain(cert_file, key_file, refuse_password)
    except ssl.SSLError as exc:
        if exc.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise ValueError(
                f"the key in {key_file} does not belong to the certificate in {cert_file}: use "
                "the pair that was issued together"
            ) from None
        raise ValueError(
            f"cannot load the certificate {cert_file} with the key {key_file}: both must be "
            "complete PEM files, saved as ASCII"
        ) from None
