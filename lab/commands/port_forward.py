"""A port on 127.0.0.1 for a test whose process is outside the network of its VM.

`python -m lab.commands.port_forward` speaks the protocol of `hvlab batch --json`. It answers the
line `LAB CONTAINER VM ADDRESS PORT` with its own port, and serves the lab's owner until its input
ends. Either LAB is a lab on the netns fabric, or CONTAINER is the console of a Compose lab.
"""

import asyncio
import contextlib
import os
import shlex
import socket
import subprocess
import sys
from collections.abc import Callable, Coroutine, Sequence
from functools import partial

from cli.io.runner import run
from lab.commands.labs import reach_lab
from lab.common.errors import LabError
from lab.net.clients.access import find_access
from lab.net.clients.forwarding import RESET, Streams, forward
from lab.process.namespaces import run_in_namespace
from lab.process.replies import print_failure, print_reply
from protocol.client.io.site import Site
from protocol.io.peer_owner import PeerOwners

Carry = Callable[[socket.socket], Coroutine[None, None, None]]


async def _through_namespace(
    namespace: str, server: tuple[str, int], client: socket.socket
) -> None:
    async def connect() -> Streams:
        with contextlib.ExitStack() as opened:
            sock = opened.enter_context(run_in_namespace(namespace, socket.socket))
            sock.setblocking(False)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await asyncio.get_running_loop().sock_connect(sock, server)
            opened.pop_all()
        return await asyncio.open_connection(sock=sock)

    await forward(connect, *await asyncio.open_connection(sock=client))


async def _through_process(argv: Sequence[str], client: socket.socket) -> None:
    with client:
        client.setblocking(True)
        tunnel = await asyncio.create_subprocess_exec(
            *argv, stdin=client.fileno(), stdout=client.fileno(), stderr=subprocess.DEVNULL
        )
        if await tunnel.wait():
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)


async def _accept(listener: socket.socket, carry: Carry) -> None:
    owners = PeerOwners.open("127.0.0.1")  # this process may have left the test's namespace
    listener.setblocking(False)
    async with asyncio.TaskGroup() as clients:
        while True:
            client, peer = await asyncio.get_running_loop().sock_accept(listener)
            if owners.uid(peer, listener.getsockname()) in (0, os.geteuid()):
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                clients.create_task(carry(client))
            else:
                client.close()


async def _serve(listener: socket.socket, carry: Carry) -> None:
    accepting = asyncio.create_task(_accept(listener, carry))
    print_reply(0, {"port": listener.getsockname()[1]})
    await asyncio.to_thread(sys.stdin.read)
    accepting.cancel()


def main(name: str, container: str, vm: str, address: str, port: str) -> None:
    with socket.create_server(("127.0.0.1", 0), backlog=512) as listener:
        if container:
            argv = Site(container=container).module("lab.net.clients.stdio_tunnel", address, port)
            run(_serve(listener, partial(_through_process, argv)))
            return
        lab = reach_lab(name)
        url = ",".join(coordinator.api for coordinator in lab.coordinators)
        namespace = run(find_access(lab, url, vm)).host
        run(_serve(listener, partial(_through_namespace, namespace, (address, int(port)))))


if __name__ == "__main__":
    try:
        main(*shlex.split(sys.stdin.readline()))
    except LabError as error:
        print_failure(error)
