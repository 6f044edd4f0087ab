"""The hashes of a cached image on a slow link. Tests in this folder run in virtual time."""

import asyncio
import socket

from agent.memory.image_cache import table_bytes
from agent.memory.page_runs import all_pages
from agent.migration.io.cached_pages import TABLE_TIMEOUT_S, receive_hashes


async def test_hashes_that_keep_arriving_do_not_time_out():
    loop = asyncio.get_running_loop()
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        for page in range(4):
            loop.call_later(page * 0.9 * TABLE_TIMEOUT_S, there.send, bytes(table_bytes(1)))

        assert len(await receive_hashes(here, 4, all_pages(4))) == 4
