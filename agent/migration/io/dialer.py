"""Connection setup on the source: initially (S4), and again after a break during pre-copy.

Networks are tried in order of preference.
"""

import asyncio
import contextlib
import itertools
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace

from agent.actions import Connect
from agent.migration.dialing import CONNECT_TIMEOUT_S, RETRY_INTERVAL_S, reconnect_order
from agent.migration.io import handshake
from agent.migration.reconnect_events import Reconnect
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.errors import ClusterError, PeerUnreachable
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.messages import StreamHello
from protocol.names import NetworkName


@dataclass(frozen=True, slots=True)
class Generation:
    """A connection generation: 0 for the first connection. Later ones resume `round`."""

    number: int = 0
    round: int = 0


FIRST_GENERATION = Generation()


@dataclass(frozen=True, slots=True)
class StreamPosition:
    """What one stream delivered in `generation`: whole rounds, and batches of the next."""

    generation: int
    rounds: int
    batches: int


@dataclass(frozen=True, slots=True)
class Streams:
    """The connected sockets of an attempt. The control stream and stream 1 are on `network`.

    `skipped_networks`: networks that should have carried streams, each with the reason.
    """

    network: NetworkName
    socks: tuple[socket.socket, ...]
    skipped_networks: tuple[str, ...]
    has_cached_pages: bool = False
    """The target will send the hashes of its cached pages on stream 1."""

    generation: int = 0
    positions: tuple[StreamPosition, ...] = ()
    """For each page stream, what the target received in the previous generation."""

    round_trip_s: float = 0.0


async def reopen_streams(
    order: Connect,
    local: Mapping[NetworkName, str],
    reconnect: Reconnect,
    generation: int,
    tls: ssl.SSLContext | None = None,
    auth: Authenticator = NO_SECRET,
) -> Streams:
    """Retry until all streams are connected, starting at `generation`.

    Raises `ConnectionRejected` if the target no longer accepts this source.
    """
    networks = reconnect_order(order.networks, reconnect.broken)
    order = replace(order, networks=networks)
    while True:
        try:
            return await open_streams(
                order, local, Generation(generation, reconnect.round), tls, auth
            )
        except handshake.ConnectionRejected:
            raise
        except ClusterError:
            generation += len(networks)
            await asyncio.sleep(RETRY_INTERVAL_S)


async def open_streams(
    order: Connect,
    local: Mapping[NetworkName, str],
    generation: Generation = FIRST_GENERATION,
    tls: ssl.SSLContext | None = None,
    auth: Authenticator = NO_SECRET,
) -> Streams:
    """Connect on the first network that responds and, with striping, on the later ones too.

    When reconnecting, each network gets its own generation number; the first connection uses 0 on
    all of them. `tls` enables encryption. Raises `PeerUnreachable` with the failure on each
    network.
    """
    remote = dict(order.target.endpoint.addresses)
    on_both = [network for network in order.networks if network in remote and network in local]
    failures = [f"{name}: not on both nodes" for name in order.networks if name not in on_both]
    for index, network in enumerate(on_both):
        more = on_both[index + 1 :] if order.options.stripe else []
        try:
            with contextlib.ExitStack() as opened:
                network_generation = (
                    replace(generation, number=generation.number + index)
                    if generation.number
                    else generation
                )
                dialer = _StreamDialer(order, local, opened, network_generation, tls, auth)
                skipped = await dialer.open_all([network, *more])
                opened.pop_all()
                out = tuple(failures + skipped)
                socks, positions = dialer.sockets(), dialer.positions()
                return Streams(
                    network,
                    socks,
                    out,
                    dialer.has_cached_pages,
                    network_generation.number,
                    positions,
                    round_trip_s=dialer.round_trip_s(),
                )
        except handshake.ConnectionRejected as error:
            if generation.number:
                raise
            failures.append(_describe_failure(network, error))
        except (ClusterError, TimeoutError) as error:
            failures.append(_describe_failure(network, error))
    details = "; ".join(failures) or "no network to try"
    raise PeerUnreachable(f"cannot connect to {order.target.node} ({details}).")


class _StreamDialer:
    """The streams connected so far. They are closed together with `opened`."""

    def __init__(
        self,
        order: Connect,
        local: Mapping[NetworkName, str],
        opened: contextlib.ExitStack,
        generation: Generation,
        tls: ssl.SSLContext | None,
        auth: Authenticator,
    ) -> None:
        self._order = order
        self._local_addresses = local
        self._remote_addresses = dict(order.target.endpoint.addresses)
        self._opened = opened
        self._generation = generation
        self._tls = tls
        self._auth = auth
        self._socks: dict[int, socket.socket] = {}
        self._positions: dict[int, StreamPosition] = {}
        self._round_trips_s: dict[NetworkName, list[float]] = {}
        self._has_control = asyncio.Event()
        self.has_cached_pages = False

    def sockets(self) -> tuple[socket.socket, ...]:
        return tuple(self._socks[stream] for stream in sorted(self._socks))

    def positions(self) -> tuple[StreamPosition, ...]:
        return tuple(self._positions[stream] for stream in sorted(self._positions) if stream)

    def round_trip_s(self) -> float:
        """Return the round trip of the slowest network, for which every round has to wait."""
        return max(min(samples) for samples in self._round_trips_s.values() if samples)

    async def open_all(self, networks: list[NetworkName]) -> list[str]:
        """Open all streams side by side, and describe the networks that were skipped."""
        page_streams = asyncio.create_task(self._open_page_streams(networks))
        try:
            await self._open(networks[0], 0)
            self._has_control.set()
            return await page_streams
        finally:
            page_streams.cancel()
            await asyncio.gather(page_streams, return_exceptions=True)

    async def _open(self, network: NetworkName, stream: int) -> None:
        async def wait_for_control() -> None:
            """The target forgets an incomplete set of streams only when its control stream ends."""
            timeout.reschedule(None)
            await self._has_control.wait()
            timeout.reschedule(asyncio.get_running_loop().time() + CONNECT_TIMEOUT_S)

        async with timeouts.timeout(CONNECT_TIMEOUT_S) as timeout:
            self._socks[stream] = await self._connect(
                network, stream, wait_for_control if stream else None
            )

    async def _open_page_streams(self, networks: list[NetworkName]) -> list[str]:
        """Spread the page streams over the networks, and describe those that were skipped.

        The first network has the control stream, so its failure is raised.
        """
        streams = range(1, self._order.options.streams + 1)
        skipped: dict[NetworkName, str] = {}
        opened = dict.fromkeys(networks, 0)
        while missing := [stream for stream in streams if stream not in self._socks]:
            usable = [network for network in networks if network not in skipped]
            usable.sort(key=lambda network: opened[network])
            assigned = list(zip(itertools.cycle(usable), missing, strict=False))
            errors = await asyncio.gather(
                *(self._open(network, stream) for network, stream in assigned),
                return_exceptions=True,
            )
            for (network, _), error in zip(assigned, errors, strict=True):
                if error is None:
                    opened[network] += 1
                    continue
                if network == networks[0] or not isinstance(error, ClusterError | TimeoutError):
                    raise error
                skipped[network] = _describe_failure(network, error)
        return list(skipped.values())

    async def _connect(
        self,
        network: NetworkName,
        stream: int,
        before_greeting: Callable[[], Awaitable[None]] | None,
    ) -> socket.socket:
        order = self._order
        remote = (self._remote_addresses[network], order.target.endpoint.migration_port)
        hello = _build_hello(order, stream, self._generation)
        local, node = self._local_addresses[network], order.target.node
        samples = self._round_trips_s.setdefault(network, [])
        sock, answer = await handshake.connect(
            local,
            node,
            remote,
            hello,
            tls=self._tls,
            auth=self._auth,
            on_round_trip=samples.append,
            before_greeting=before_greeting,
        )
        self._opened.enter_context(sock)
        if stream == 0:
            handshake.enable_keepalive(sock)
        self._positions[stream] = StreamPosition(answer.generation, answer.rounds, answer.batches)
        if stream == 1:
            self.has_cached_pages = order.options.reuse and answer.has_cached_pages
        return sock


def _describe_failure(network: NetworkName, error: BaseException) -> str:
    return f"{network}: {in_words(error) or 'timed out'}"


def _build_hello(order: Connect, stream: int, generation: Generation) -> StreamHello:
    # Only the first generation asks for cached pages: received pages overwrite the cached image.
    wants_cached = order.options.reuse and generation == FIRST_GENERATION
    return StreamHello(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target.incarnation,
        order.token,
        stream,
        order.options.streams,
        generation.number,
        wants_cached,
        generation.round,
    )
