"""Runs an etcd member that only the lab's owner can reach, and no web page in their browser.

etcd cannot check who owns a peer's socket, and its own authentication would need flags on every
client. So it listens on UNIX sockets in a private folder, and a child process forwards the member's
TCP addresses to them. This process becomes etcd, and the child ends with it.
"""

import argparse
import asyncio
import contextlib
import os
import signal
import socket
import sys
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path

import uvloop

from lab.deploy.web_requests import REFUSAL, WebRequestFilter
from protocol.io.kernel import die_with_parent
from protocol.io.os_errors import in_words
from protocol.io.owner_gate import OwnerGate

POLL_INTERVAL_S = 0.02
CHUNK_BYTES = 1 << 16


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m lab.deploy.etcd_proxy", description=__doc__)
    parser.add_argument("--folder", required=True, type=Path, help="folder of the UNIX sockets")
    parser.add_argument("--forward", action="append", required=True, metavar="ADDR:PORT=SOCKET")
    parser.add_argument(
        "--trust", action="append", default=[], type=IPv4Network, help="also admit this address"
    )
    parser.add_argument("command", nargs="+", help="etcd's command line")
    args = parser.parse_args()
    os.umask(0o077)
    etcd = os.getpid()
    try:
        os.chdir(args.folder)  # etcd 3.4 takes only relative socket names
        listeners = {
            name: _bind(at) for at, name in (forward.split("=") for forward in args.forward)
        }
        for name in listeners:  # a killed etcd leaves its sockets, and then refuses to start
            Path(name).unlink(missing_ok=True)
        if os.fork():
            os.execv(args.command[0], args.command)
        die_with_parent()
        if os.getppid() == etcd:
            uvloop.run(_serve(listeners, OwnerGate(args.trust)))
    except OSError as error:
        sys.stderr.write(f"cannot run etcd: {in_words(error)}\n")
    finally:
        if os.getppid() == etcd:  # an unreachable member must not count as running
            os.kill(etcd, signal.SIGKILL)
    return 1


def _bind(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        sock.bind((host, int(port)))
    except OSError as error:
        raise OSError(f"cannot listen on {address}: {error.strerror}") from None
    return sock


async def _serve(listeners: dict[str, socket.socket], gate: OwnerGate) -> None:
    async with contextlib.AsyncExitStack() as servers:
        for name, sock in listeners.items():
            # Until etcd listens, refuse connections: then a client knows that nothing was sent.
            while not _is_listening(name):  # noqa: ASYNC110
                await asyncio.sleep(POLL_INTERVAL_S)
            server = await asyncio.start_server(partial(_forward, gate, name), sock=sock)
            await servers.enter_async_context(server)
        await asyncio.Event().wait()


def _is_listening(name: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(name) == 0


async def _forward(
    gate: OwnerGate, name: str, from_client: asyncio.StreamReader, client: asyncio.StreamWriter
) -> None:
    with contextlib.closing(client), contextlib.suppress(OSError):
        if gate.admits_transport(client.transport):
            from_etcd, etcd = await asyncio.open_unix_connection(name)
            with contextlib.closing(etcd):
                requests = asyncio.create_task(_copy_requests(from_client, client, etcd))
                await _copy(from_etcd, client)
                requests.cancel()


async def _copy_requests(
    from_client: asyncio.StreamReader, client: asyncio.StreamWriter, etcd: asyncio.StreamWriter
) -> None:
    """Like `_copy`, but end the connection before etcd has the head of a web page's request."""
    requests = WebRequestFilter()
    with contextlib.suppress(OSError):
        while (data := await from_client.read(CHUNK_BYTES)) and not etcd.is_closing():
            if not requests.admits(data):
                client.write(REFUSAL)
                client.close()
                break
            etcd.write(data)
            await etcd.drain()
    if not etcd.is_closing():
        etcd.write_eof()


async def _copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """Copy until either end closes, then pass on the EOF."""
    with contextlib.suppress(OSError):
        while (data := await source.read(CHUNK_BYTES)) and not sink.is_closing():
            sink.write(data)
            await sink.drain()
    if not sink.is_closing():
        sink.write_eof()


if __name__ == "__main__":
    sys.exit(main())
