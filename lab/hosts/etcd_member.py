"""The etcd member of a host: its first start, its networks and its replacement."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Collection, Sequence
from pathlib import Path
from urllib.parse import urlsplit

import aiohttp
from aiohttp import web

from coordinator.store.etcd_health import ListedMember
from coordinator.store.io.etcd_gateway import Credentials, Gateway, to_base64
from coordinator.store.io.etcd_members import list_members, parse_member
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.hosts import empty_member
from lab.hosts.empty_member import Bootstrap, DataLost, Join, Wait
from lab.hosts.manifest import CA, CERTIFICATE, ETCD_CLIENT_PORT, KEY, Program
from protocol.advice import advise
from protocol.errors import StoreError, StoreIndefinite
from protocol.io import timeouts
from protocol.io.local_addresses import (
    listening_socket,
)
from protocol.io.tls import client_context, server_context

PEER_TIMEOUT_S = 2.0
RETRY_INTERVAL_S = 0.5
CHECK_INTERVAL_S = 1.0
CHECK_TIMEOUT_S = 2.5
CHANGE_TIMEOUT_S = 30.0
"""An election can fail a change, and so can the check that etcd makes in older folders."""


class EtcdMember:
    """It reads its settings from the command line in `host.json`. Methods raise LabError."""

    def __init__(self, program: Program, folder: Path) -> None:
        self.name = program.name
        self.data_dir = program.state_dir(folder)
        self._folder = folder
        self._others: dict[str, list[str]] = {}
        """The peer URLs of the other members."""

        for entry in program.value("--initial-cluster", folder).split(","):
            name, _, url = entry.partition("=")
            self._others.setdefault(name, []).append(url)
        self.rank = sum(name < self.name for name in self._others)
        self._peer_urls = self._others.pop(self.name, [])
        try:
            self._tls = client_context(folder / CA, folder / CERTIFICATE, folder / KEY)
        except ValueError as exc:
            raise LabError(str(exc)) from exc

    @property
    def has_data(self) -> bool:
        """This is etcd's own criterion: a write-ahead log."""
        return any(self.data_dir.glob("member/wal/*.wal"))

    # ---- Starting

    async def start_options(self) -> tuple[str, ...] | Wait:
        """Return the options to append to the command line, or the members to wait for."""
        if self.has_data:
            return ()
        answers = {
            name: next((members for members in lists if members is not None), None)
            for name, lists in (await self._ask_others()).items()
        }
        match empty_member.decide(self.name, self._peer_urls, answers):
            case Bootstrap():
                return ()
            case Join(initial_cluster):
                return ("--initial-cluster", initial_cluster, "--initial-cluster-state", "existing")
            case Wait() as wait:
                return wait
            case DataLost():
                raise LabError(
                    f"the etcd member {self.name} has run before, but {self.data_dir} has no "
                    "data: mount its disk, or, if that is lost, run "
                    f"{advise('hosts replace', self._folder)}"
                )

    async def until_startable(self) -> tuple[str, ...]:
        """Return `start_options` once the other members answer."""
        options = await self.start_options()
        if not isinstance(options, Wait):
            return options
        async with self._answering_as_empty():
            while isinstance(options, Wait):
                await asyncio.sleep(RETRY_INTERVAL_S)
                options = await self.start_options()
        return options

    @contextlib.asynccontextmanager
    async def _answering_as_empty(self) -> AsyncIterator[None]:
        """Answer on the peer port, or the members of a new cluster would wait for each other."""

        async def no_members(request: web.Request) -> web.Response:
            return web.json_response([])

        tls = server_context(self._folder / CERTIFICATE, self._folder / KEY)
        tls.load_verify_locations(cadata=b"".join(self._tls.get_ca_certs(binary_form=True)))
        tls.verify_mode = ssl.CERT_REQUIRED
        app = web.Application()
        app.router.add_get("/members", no_members)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=PEER_TIMEOUT_S)
        await runner.setup()
        try:
            for url in map(urlsplit, self._peer_urls):
                sock = listening_socket(url.hostname or "", url.port or 0)
                await web.SockSite(runner, sock, ssl_context=tls).start()
            yield
        finally:
            await runner.cleanup()

    async def publish_peer_urls(self) -> bool:
        """Store the peer URLs of `host.json` in etcd, and return whether they have changed.

        etcd itself reads them only at the first start. This waits while it has no majority.
        """
        async with self._gateway(self._peer_urls) as gateway:
            while True:
                with contextlib.suppress(StoreError, StoreIndefinite):
                    own = await self._own_entry(gateway)
                    if own is None or set(own.peer_urls) == set(self._peer_urls):
                        return False
                    body = {"ID": str(own.id), "peerURLs": self._peer_urls}
                    await gateway.write("cluster/member/update", body)
                    return True
                await asyncio.sleep(RETRY_INTERVAL_S)

    # ---- Running

    async def until_stuck(self, for_s: float) -> None:
        """Return once the member has had no majority for `for_s`, although a network still works.

        etcd 3.4 moves to the next peer URL after 5 s of silence. 3.5 keeps its connections on the
        failed network for minutes, until it is restarted.
        """
        clock = asyncio.get_running_loop().time
        confirmed_at = clock()
        async with self._gateway(self._peer_urls) as gateway:
            while True:
                await asyncio.sleep(CHECK_INTERVAL_S)
                try:
                    await asyncio.wait_for(_confirm_majority(gateway), CHECK_TIMEOUT_S)
                    confirmed_at = clock()
                except (StoreError, TimeoutError):
                    if clock() - confirmed_at >= for_s and await self._has_partly_reachable_peer():
                        return

    async def _has_partly_reachable_peer(self) -> bool:
        answers = await self._ask_others()
        return any(any(lists) and None in lists for lists in answers.values())

    async def _ask_others(self) -> dict[str, list[list[ListedMember] | None]]:
        """Return what each other member answers at each of its peer URLs."""
        async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=self._tls)) as http:
            urls = [url for peer_urls in self._others.values() for url in peer_urls]
            lists = await asyncio.gather(*(_ask_peer(http, url) for url in urls))
        by_url = dict(zip(urls, lists, strict=True))
        return {name: [by_url[url] for url in urls] for name, urls in self._others.items()}

    # ---- Replacing

    async def check_others(self) -> None:
        """Check that every other member runs and is up to date, so that this one is dispensable."""
        for name, peer_urls in self._others.items():
            try:
                async with self._gateway(peer_urls) as gateway:
                    await _confirm_majority(gateway)
            except StoreError as exc:
                raise LabError(
                    f"{self.name} is not replaced, because {name} does not confirm a majority of "
                    f"etcd ({exc}). The old data of {self.name} may be needed for one: start "
                    f"{' and '.join(self._others)} first. If one of them has lost its data too, "
                    "see hvlab hosts restore --help"
                ) from exc

    async def replace(self) -> None:
        """Remove the member from etcd and add it again. Repeating this completes it."""
        failure: Exception | None = None
        async with self._gateway(
            [url for urls in self._others.values() for url in urls]
        ) as gateway:
            async for _ in Poll(CHANGE_TIMEOUT_S, RETRY_INTERVAL_S):
                await self.check_others()
                try:
                    own = await self._own_entry(gateway)
                    if own is None:
                        await gateway.write("cluster/member/add", {"peerURLs": self._peer_urls})
                    elif own.client_urls:
                        await gateway.write("cluster/member/remove", {"ID": str(own.id)})
                    else:
                        return
                except (StoreError, StoreIndefinite) as exc:
                    failure = exc
        raise LabError(
            f"etcd has not replaced {self.name} within {CHANGE_TIMEOUT_S:g} s ({failure}): run "
            "this command again"
        )

    async def _own_entry(self, gateway: Gateway) -> ListedMember | None:
        await _confirm_majority(gateway)
        return empty_member.find_member(await list_members(gateway), self.name, self._peer_urls)

    @contextlib.asynccontextmanager
    async def _gateway(self, peer_urls: Sequence[str]) -> AsyncIterator[Gateway]:
        """Connect to the client ports of the hosts in `peer_urls`."""
        urls = [f"https://{urlsplit(url).hostname}:{ETCD_CLIENT_PORT}" for url in peer_urls]
        gateway = Gateway(urls, Credentials(tls=self._tls))
        try:
            yield gateway
        finally:
            await gateway.close()


def without_listeners(argv: Sequence[str], absent: Collection[str]) -> list[str]:
    """Take absent addresses out of etcd's command line, since it would not start with them.

    Repeating an option would not do: etcd 3.5 adds the URLs up.
    """
    changed = list(argv)
    for option in ("--listen-client-urls", "--listen-peer-urls"):
        index = argv.index(option) + 1
        urls = [url for url in argv[index].split(",") if urlsplit(url).hostname not in absent]
        changed[index] = ",".join(urls) or argv[index]
    return changed


async def _confirm_majority(gateway: Gateway) -> None:
    """A read of any key is linearizable: it needs a majority, and waits for earlier changes."""
    await gateway.read("kv/range", {"key": to_base64("health")})


async def _ask_peer(http: aiohttp.ClientSession, url: str) -> list[ListedMember] | None:
    """Return a member's list. Unlike its client port, its peer port answers without a majority."""
    try:
        async with timeouts.timeout(PEER_TIMEOUT_S), http.get(f"{url}/members") as response:
            members = [parse_member(entry) for entry in await response.json()]
    except (aiohttp.ClientError, OSError, ValueError, KeyError, TypeError, AttributeError):
        return None
    is_replaying_log = not members and "X-Etcd-Cluster-ID" in response.headers
    return None if is_replaying_log else members
