"""Carries a client's TCP connection to a VM that the client cannot reach by itself."""

import asyncio
import contextlib
import socket
import struct
from collections.abc import Awaitable, Callable

CHUNK_BYTES = 64 * 1024
RESET = struct.pack("ii", 1, 0)
"""With this SO_LINGER, closing a socket resets its connection."""

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def forward(
    connect: Callable[[], Awaitable[Streams]],
    from_client: asyncio.StreamReader,
    client: asyncio.StreamWriter,
) -> None:
    """Serve one client. Any failure resets it, so that it cannot pass for a complete reply."""
    try:
        from_vm, vm = await connect()
        with contextlib.closing(vm):
            async with asyncio.TaskGroup() as copies:
                copies.create_task(_copy(from_client, vm))
                copies.create_task(_copy(from_vm, client))
    except* OSError:
        with contextlib.suppress(OSError):  # already closed
            client.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
    finally:
        client.close()


async def _copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    while data := await source.read(CHUNK_BYTES):
        sink.write(data)
        await sink.drain()
    with contextlib.suppress(OSError):  # the peer has closed, but its data must still be copied
        sink.write_eof()
