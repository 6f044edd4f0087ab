import asyncio
import contextlib
import socket

import pytest
import uvloop

from protocol.io.unix_path import short_path
from protocol.io.unix_server import start_unix_server


@pytest.fixture(scope="module", autouse=True)
def _libuv_is_initialised():
    """The first loop of a process opens a pipe for good, which would count as this test's leak."""
    uvloop.new_event_loop().close()


@pytest.mark.parametrize("new_loop", [asyncio.SelectorEventLoop, uvloop.new_event_loop])
def test_server_on_a_long_path_closes_quietly_after_its_descriptor_is_reused(
    new_loop, tmp_path, caplog
):
    path = tmp_path / ("x" * 120) / "socket"
    path.parent.mkdir()

    async def serve_once():
        server = await start_unix_server(lambda _reader, writer: writer.close(), path)
        with socket.socket(), contextlib.closing(server):
            with short_path(path) as address:
                reader, writer = await asyncio.open_unix_connection(address)
            with contextlib.closing(writer):
                return await reader.read()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        assert runner.run(serve_once()) == b""

    assert caplog.records == []
    assert path.is_socket()
