"""A self-signed TLS certificate for test servers."""

import ssl
import subprocess
from pathlib import Path

from agent.migration.stream.io.tls_certificate import OPENSSL_COMMAND


def make_certificate(folder: Path) -> tuple[Path, ssl.SSLContext]:
    """Return the file to trust as CA, and a TLS context for a server on 127.0.0.1."""
    pem_file = folder / "both.pem"
    result = subprocess.run(
        [*OPENSSL_COMMAND, "-addext", "subjectAltName=IP:127.0.0.1"], capture_output=True
    )
    pem_file.write_bytes(result.stdout)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pem_file)
    return pem_file, context
