"""Copies several chunks of a disk at once, so that a link is not idle for each round trip."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable

IN_FLIGHT_CHUNKS_MIN = 2
"""One is read while the other is written."""

IN_FLIGHT_CHUNKS_MAX = 4

SLOW_CHUNK_S = 0.5
"""After a slower chunk, fewer are kept in flight.

On a slow link they would only queue, and a guest's writes to them would wait that much longer.
"""


async def copy_chunks(
    chunks: Iterable[range],
    copy_chunk: Callable[[range], Awaitable[None]],
    on_copied: Callable[[range], None],
    *,
    in_flight_max: int = IN_FLIGHT_CHUNKS_MAX,
) -> None:
    """Copy the chunks, and call `on_copied` for each of them in order.

    No copy is still running when this returns or raises.
    """
    loop = asyncio.get_running_loop()
    in_flight: deque[tuple[range, asyncio.Task[float]]] = deque()
    limit = IN_FLIGHT_CHUNKS_MIN

    async def copy_timed(chunk: range) -> float:
        began_at = loop.time()
        await copy_chunk(chunk)
        return loop.time() - began_at

    async def finish_oldest() -> float:
        chunk, task = in_flight[0]
        took_s = await asyncio.shield(task)  # a cancellation must reach all copies at once
        in_flight.popleft()
        on_copied(chunk)
        return took_s

    try:
        for chunk in chunks:
            in_flight.append((chunk, asyncio.create_task(copy_timed(chunk))))
            while len(in_flight) >= limit:
                took_s = await finish_oldest()
                if took_s > SLOW_CHUNK_S:
                    limit = max(IN_FLIGHT_CHUNKS_MIN, limit - 1)
                else:
                    limit = min(in_flight_max, limit + 1)
        while in_flight:
            await finish_oldest()
    finally:
        tasks = [task for _, task in in_flight]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
