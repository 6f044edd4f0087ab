"""Skip loading CA certificates while aiohttp is imported.

Loading them takes about 0.1 s, and a lab rarely connects to a TLS server.
"""

import contextlib
import os
from collections.abc import Iterator

PLACE = "SSL_CERT_FILE"


@contextlib.contextmanager
def unread() -> Iterator[None]:
    """Hide the CA certificates inside the context.

    Code that needs them loads them through `ssl`.
    """
    before = os.environ.get(PLACE)
    os.environ[PLACE] = os.devnull
    try:
        yield
    finally:
        del os.environ[PLACE]
        if before is not None:
            os.environ[PLACE] = before
