"""The program of a container that stands for the VM of its host name on the client network.

It gives the VM an address and a name in Docker's DNS without any capability. It forwards each TCP
connection to the console's container, where the connection outlasts a live migration.

Every user of the host has a route to this container. So a port that is not published, such as a
Linux guest's Redis, serves only the client networks.
"""

import asyncio
import contextlib
import csv
import math
import os
import resource
import signal
import socket
import sys
from collections.abc import Iterable
from functools import partial
from http import HTTPStatus
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from urllib.parse import urlsplit

from agent.network.tcp_state import PORTS as SERVICE_GUEST_PORTS
from cli.docker_commands import PUBLISHED_VARIABLE
from cli.errors import CliError, RequestRefused
from cli.io.client import Client
from cli.io.compose_addresses import announced, port_variable
from lab.common.polling import Poll
from lab.containers.console_socket import BACKLOG, new_socket
from lab.deploy.shared_folder import FOLDER
from lab.net.clients.forwarding import Streams, forward
from protocol.advice import advise
from protocol.guest_ports import SERVICES, by_guest_port, client_port
from protocol.io import short_log

PORTS = sorted({*SERVICE_GUEST_PORTS, *SERVICES.values()})
LOOKUP_INTERVAL_S = 1.0


class VmProxy:
    def __init__(self, vm: str, api: Client, folder: Path) -> None:
        self._vm = vm
        self._api = api
        self._folder = folder
        self._address = ""
        self._logged_problem = ""
        self.client_ports: dict[int, int] = {}
        """By the port of a Linux guest; empty for a synthetic one."""

    async def look_up(self) -> None:
        """Read the VM's address. Without a coordinator the last one stays, as the VM runs on."""
        try:
            row = await self._api.vm(self._vm)
            self._address = row["address"]
            self.client_ports = by_guest_port(row["ports"])
        except CliError as error:
            if isinstance(error, RequestRefused) and error.status == HTTPStatus.NOT_FOUND:
                self._address = ""

    async def connect(self, port: int) -> Streams:
        if not self._address:
            await self.look_up()
        try:
            sock = await self._connect_socket(port)
        except OSError as error:
            problem = f"cannot reach port {port} of {self._vm}: {error.strerror or error}"
            if problem != self._logged_problem:
                short_log.log(f"{problem}. See {advise('vm show', self._vm)}.", level="warning")
                self._logged_problem = problem
            raise
        self._logged_problem = ""
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return await asyncio.open_connection(sock=sock)

    async def _connect_socket(self, port: int) -> socket.socket:
        address = self._address
        if not address:
            raise OSError("no Linux guest or VM with the workload service has this name")
        if self.client_ports and port not in self.client_ports:
            raise OSError("the VM has not declared it")
        with contextlib.ExitStack() as opened:
            sock = opened.enter_context(await asyncio.to_thread(new_socket, self._folder))
            sock.setblocking(False)  # an isolated VM does not answer
            endpoint = (address, self.client_ports.get(port, client_port(port)))
            await asyncio.get_running_loop().sock_connect(sock, endpoint)
            opened.pop_all()
        return sock


def client_subnets(route_table: str, api: str) -> list[IPv4Network]:
    """Return the subnets in the text of /proc/net/route, except those that lead to the API."""

    def address(text: str) -> IPv4Address:
        return IPv4Address(int(text, 16).to_bytes(4, sys.byteorder))

    rows = csv.DictReader(route_table.replace(" ", "").splitlines(), delimiter="\t")
    subnets = [IPv4Network(f"{address(row['Destination'])}/{address(row['Mask'])}") for row in rows]
    api_address = IPv4Address(urlsplit(api).hostname)
    return [subnet for subnet in subnets if api_address not in subnet]


def _is_on_client_network(peer: IPv4Address, api: str) -> bool:
    """Read the routes each time, because Docker can connect a network to a running container."""
    route_table = Path("/proc/net/route").read_text(encoding="ascii")
    return any(peer in subnet for subnet in client_subnets(route_table, api))


async def _serve(vm: str) -> None:
    api = Client(os.environ["HVLAB_API"], timeout_s=0)
    proxy = VmProxy(vm, api, FOLDER)
    published = os.environ.get(PUBLISHED_VARIABLE, "").replace(",", " ").split()

    async def serve(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = IPv4Address(writer.get_extra_info("peername")[0])
        if str(port) in published or _is_on_client_network(peer, api.url):
            await forward(partial(proxy.connect, port), reader, writer)
            return
        writer.transport.abort()
        short_log.log(
            f"refused {peer} at port {port} of {vm}, which serves only the client network. To open "
            f"it to every user of the host, add it to this service's {PUBLISHED_VARIABLE}.",
            level="warning",
        )

    async with contextlib.AsyncExitStack() as stack:
        served: set[int] = set()

        async def listen(ports: Iterable[int]) -> None:
            for port in set(ports) - served:
                # Docker chooses this container's addresses, and publishes it on loopback only.
                server = await asyncio.start_server(
                    partial(serve, port), "0.0.0.0", port, backlog=BACKLOG
                )
                await stack.enter_async_context(server)
                served.add(port)

        await listen(PORTS)
        stack.enter_context(announced(FOLDER, vm, os.environ.get(port_variable(vm), "")))
        async for _ in Poll(math.inf, LOOKUP_INTERVAL_S):
            await proxy.look_up()
            await listen(proxy.client_ports)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda _signal, _frame: os._exit(0))
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    asyncio.run(_serve(socket.gethostname()))


if __name__ == "__main__":
    main()
