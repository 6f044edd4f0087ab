"""A self-signed TLS certificate for test servers."""

import ssl
import subprocess
from pathlib import Path

from agent.migration.stream.io.tls_certificate import MAKE


def vouched_for(folder: Path) -> tuple[Path, ssl.SSLContext]:
    """Return the file to trust as CA, and a TLS context for a server on 127.0.0.1."""
    both = folder / "both.pem"
    made = subprocess.run([*MAKE, "-addext", "subjectAltName=IP:127.0.0.1"], capture_output=True)
    both.write_bytes(made.stdout)
    secret = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    secret.load_cert_chain(both)
    return both, secret
