"""Send and receive the page hashes of a cached image, so that the source can skip those pages."""

import socket
from collections.abc import Callable

from agent.memory.image_cache import Hashes, empty_table, parse_hash_table, table_bytes
from agent.memory.page_runs import Runs
from agent.migration.stream.io.tls_asyncio import receive_into, send_all
from protocol.errors import PeerUnreachable
from protocol.io import timeouts
from protocol.io.os_errors import in_words

TABLE_TIMEOUT_S = 30.0
"""How long the transfer of the hashes may make no progress."""

PART_BYTES = 256 * 1024


async def send_hashes(
    sock: socket.socket, table: Hashes, runs: Runs, on_progress: Callable[[], None] = lambda: None
) -> None:
    """Target: send the hashes of `runs` once, before the first batch."""
    data = memoryview(table[runs.numbers()].tobytes())
    for first in range(0, len(data), PART_BYTES):
        async with timeouts.timeout(TABLE_TIMEOUT_S):
            await send_all(sock, data[first : first + PART_BYTES])
        on_progress()


async def receive_hashes(sock: socket.socket, vm_pages: int, runs: Runs) -> Hashes:
    """Source: read exactly one hash for each page of `runs`."""
    data = bytearray(table_bytes(runs.pages))
    view, got = memoryview(data), 0
    try:
        while got < len(data):
            async with timeouts.timeout(TABLE_TIMEOUT_S):
                count = await receive_into(sock, view[got:])
            if not count:
                raise PeerUnreachable(
                    "the target disconnected while sending its cached page hashes"
                )
            got += count
    except (OSError, TimeoutError) as error:
        reason = in_words(error) or f"nothing arrived for {TABLE_TIMEOUT_S:g} s"
        raise PeerUnreachable(
            f"could not read the target's cached page hashes: {reason}"
        ) from error
    table = empty_table(vm_pages)
    table[runs.numbers()] = parse_hash_table(data)
    return table
