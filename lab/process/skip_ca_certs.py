"""Skip loading CA certificates while aiohttp is imported.

Loading them takes about 0.1 s, and a lab rarely connects to a TLS server.
"""

import contextlib
import os
from collections.abc import Iterator

CERT_FILE_VARIABLE = "SSL_CERT_FILE"


@contextlib.contextmanager
def without_ca_certs() -> Iterator[None]:
    """Hide the CA certificates inside the context.

    Code that needs them loads them through `ssl`.
    """
    before = os.environ.get(CERT_FILE_VARIABLE)
    os.environ[CERT_FILE_VARIABLE] = os.devnull
    try:
        yield
    finally:
        del os.environ[CERT_FILE_VARIABLE]
        if before is not None:
            os.environ[CERT_FILE_VARIABLE] = before
