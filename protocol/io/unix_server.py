"""A stream server on a UNIX socket in a deeply nested folder."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from protocol.io.unix_path import short_path

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None] | None]


async def start_unix_server(handle: Handler, path: Path, **options: Any) -> asyncio.Server:
    """As asyncio's function, for a path of any length. Closing the server leaves its file."""
    if sys.version_info >= (3, 13):
        # On close, asyncio would unlink the socket by its short path, which is invalid by then.
        options["cleanup_socket"] = False
    with short_path(path) as address:
        return await asyncio.start_unix_server(handle, address, **options)
