"""The certificates of all authorities. To read them takes a tenth of a second, and aiohttp does it
while it is imported, although hardly anybody whom a lab speaks to shows one.
"""

import contextlib
import os
from collections.abc import Iterator

PLACE = "SSL_CERT_FILE"


@contextlib.contextmanager
def unread() -> Iterator[None]:
    """Inside, aiohttp is imported without them: who wants some reads them by `ssl`."""
    before = os.environ.get(PLACE)
    os.environ[PLACE] = os.devnull
    try:
        yield
    finally:
        del os.environ[PLACE]
        if before is not None:
            os.environ[PLACE] = before
