"""Work that begins ahead of the event loop."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

from agent.io.threads import ahead


async def test_the_loop_goes_on_when_no_thread_is_free_and_the_work_is_done_later() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    free = threading.Event()
    first, second = ahead(free.wait), ahead(pow, 2, 5)
    assert not second.done()

    free.set()

    assert (await first, await second) == (True, 32)
