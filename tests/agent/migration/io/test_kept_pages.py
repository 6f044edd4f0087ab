"""The exchange of page hashes between target and source."""

import asyncio
import socket

import numpy as np
import pytest

from agent.memory.image_cache import hash_pages
from agent.migration.io import kept_pages
from protocol.errors import PeerUnreachable
from tests.agent.migration.stream.contents import random_pages


async def test_a_target_that_leaves_while_it_tells_ends_the_attempt_in_a_sentence() -> None:
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        there.sendall(bytes(100))
        there.close()
        with pytest.raises(PeerUnreachable, match="cached page hashes"):
            await kept_pages.receive_hashes(here, 64)


async def test_a_table_is_read_to_the_byte() -> None:
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        there.setblocking(False)
        table = hash_pages(random_pages(3000))
        async with asyncio.TaskGroup() as group:
            heard = group.create_task(kept_pages.receive_hashes(here, 3000))
            group.create_task(kept_pages.send_hashes(there, table))
        there.send(b"next")
        assert np.array_equal(heard.result(), table)
        assert here.recv(10) == b"next"
