"""Send and receive the page hashes of a cached image, so that the source can skip those pages."""

import asyncio
import socket

from agent.memory.image_cache import (
    Hashes,
    table_bytes,
    table_from,
)
from agent.migration.stream.io.tls_asyncio import receive_into, send_all
from protocol.errors import PeerUnreachable

KEPT_PAGES = "kept-pages"
"""The capability: a source that wants to know, and on stream 1 a target that tells."""

TABLE_WITHIN_S = 30.0


async def tell(sock: socket.socket, table: Hashes) -> None:
    """The target's part: before the first batch, and once."""
    async with asyncio.timeout(TABLE_WITHIN_S):
        await send_all(sock, table.data.cast("B"))


async def hear(sock: socket.socket, vm_pages: int) -> Hashes:
    """The source's part: as many hashes as its VM has pages, and not a byte more."""
    data = bytearray(table_bytes(vm_pages))
    view, got = memoryview(data), 0
    try:
        async with asyncio.timeout(TABLE_WITHIN_S):
            while got < len(data):
                count = await receive_into(sock, view[got:])
                if not count:
                    raise PeerUnreachable("the target went away while it told what it has kept")
                got += count
    except (OSError, TimeoutError) as error:
        reason = str(error) or f"it took more than {TABLE_WITHIN_S:g} s"
        raise PeerUnreachable(f"the target did not tell what it has kept: {reason}") from error
    return table_from(data)
