"""A server's certificate, and the authority that vouches for it."""

import ssl
import subprocess
from pathlib import Path

from agent.migration.stream.io.tls_certificate import MAKE


def vouched_for(folder: Path) -> tuple[Path, ssl.SSLContext]:
    """The file of the authority, and what a server on 127.0.0.1 shows."""
    both = folder / "both.pem"
    made = subprocess.run([*MAKE, "-addext", "subjectAltName=IP:127.0.0.1"], capture_output=True)
    both.write_bytes(made.stdout)
    secret = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    secret.load_cert_chain(both)
    return both, secret
