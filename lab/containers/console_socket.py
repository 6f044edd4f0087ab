"""What other containers ask of the console's, which alone reaches both the API and the VMs.

`python -m lab.containers.console_socket` serves a UNIX socket in the shared folder. A request is
one byte.
"""

import asyncio
import contextlib
import os
import socket
from pathlib import Path

from cli.io.client import Client
from lab.containers import readiness
from lab.deploy.shared_folder import FOLDER
from protocol.io import short_log
from protocol.io.unix_path import short_path

NAME = "console.sock"
BACKLOG = 1024

WAIT = b"w"
"""The connection closes once the lab is ready."""

NEW_SOCKET = b"s"
"""The reply carries an unconnected TCP socket of the console's network namespace."""


class ConsoleSocket:
    def __init__(self, api: Client, folder: Path) -> None:
        self._api = api
        self._ready: asyncio.Task[None] | None = None
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        (folder / NAME).unlink(missing_ok=True)
        with short_path(folder / NAME) as path:
            self._listener.bind(path)
        self._listener.listen(BACKLOG)

    async def serve(self) -> None:
        with self._listener:
            async with asyncio.TaskGroup() as requests:
                while True:
                    link, _ = await asyncio.get_running_loop().sock_accept(self._listener)
                    requests.create_task(self._reply(link))

    async def until_ready(self) -> None:
        """Callers share one wait, so that each line is logged once."""
        if self._ready is None or self._ready.done():
            self._ready = asyncio.create_task(readiness.until_ready(self._api, short_log.log))
        await self._ready

    async def _reply(self, link: socket.socket) -> None:
        with link, contextlib.suppress(OSError):  # the caller has gone
            request = await asyncio.get_running_loop().sock_recv(link, 1)
            if request == WAIT:
                await self.until_ready()
            elif request == NEW_SOCKET:
                with socket.socket() as sock:
                    socket.send_fds(link, [request], [sock.fileno()])


def _send(link: socket.socket, folder: Path, request: bytes) -> None:
    with short_path(folder / NAME) as path:
        link.connect(path)
    link.sendall(request)


async def until_ready(folder: Path) -> bool:
    """Return False at once if the console does not run: it waits by itself when it starts."""
    with socket.socket(socket.AF_UNIX) as link, contextlib.suppress(OSError):
        link.setblocking(False)
        _send(link, folder, WAIT)
        await asyncio.get_running_loop().sock_recv(link, 1)
        return True
    return False


def is_listening(folder: Path) -> bool:
    """Return whether the console has formed the cluster, and applied the changes that it could."""
    with socket.socket(socket.AF_UNIX) as link, contextlib.suppress(OSError):
        _send(link, folder, b"")
        return True
    return False


def new_socket(folder: Path) -> socket.socket:
    """Return a socket that can connect to the VMs' addresses. Blocks, and raises OSError."""
    with socket.socket(socket.AF_UNIX) as link:
        _send(link, folder, NEW_SOCKET)
        _, descriptors, _, _ = socket.recv_fds(link, 1, 1)
    if not descriptors:
        raise ConnectionResetError("the console's container has stopped")
    return socket.socket(fileno=descriptors[0])


async def _main() -> None:
    server = ConsoleSocket(Client(os.environ["HVLAB_API"], timeout_s=0), FOLDER)
    serving = asyncio.create_task(server.serve())
    await server.until_ready()
    readiness.MARKER.touch()
    await serving


if __name__ == "__main__":
    asyncio.run(_main())
