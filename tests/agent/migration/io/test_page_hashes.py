"""The exchange of page hashes between target and source."""

import asyncio
import socket

import numpy as np
import pytest

from agent.memory.image_cache import hash_pages
from agent.memory.page_runs import all_pages
from agent.migration.io import cached_pages
from protocol.errors import PeerUnreachable
from tests.agent.migration.stream.contents import random_pages


async def test_target_disconnect_during_hash_transfer_raises_peer_unreachable() -> None:
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        there.sendall(bytes(100))
        there.close()
        with pytest.raises(PeerUnreachable, match="cached page hashes"):
            await cached_pages.receive_hashes(here, 64, all_pages(64))


async def test_hash_table_read_does_not_consume_following_bytes() -> None:
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        there.setblocking(False)
        table = hash_pages(random_pages(3000))
        async with asyncio.TaskGroup() as group:
            received = group.create_task(cached_pages.receive_hashes(here, 3000, all_pages(3000)))
            group.create_task(cached_pages.send_hashes(there, table, all_pages(3000)))
        there.send(b"next")
        assert np.array_equal(received.result(), table)
        assert here.recv(10) == b"next"
