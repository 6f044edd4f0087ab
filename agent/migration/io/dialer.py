"""Connection setup on the source: initially (S4), and again after a break during pre-copy.

Networks are tried in order of preference.
"""

import asyncio
import contextlib
import itertools
import socket
import ssl
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from agent.actions import Connect
from agent.migration.io import handshake
from agent.migration.io.kept_pages import KEPT_PAGES
from agent.migration.reconnect_events import Reconnect
from protocol.errors import ClusterError, PeerUnreachable
from protocol.messages import Greeting
from protocol.names import NetworkName

CONNECT_WITHIN_S = 3.0
AGAIN_S = 0.1


@dataclass(frozen=True, slots=True)
class Turn:
    """A connection generation: 0 for the first connection. Later ones resume `round`."""

    number: int = 0
    round: int = 0


FIRST = Turn()


@dataclass(frozen=True, slots=True)
class Landed:
    """What one stream delivered in `generation`: whole rounds, and batches of the next."""

    turn: int
    rounds: int
    batches: int


@dataclass(frozen=True, slots=True)
class Streams:
    """The connected sockets of an attempt. The control stream and stream 1 are on `network`.

    `skipped_networks`: networks that should have carried streams, each with the reason.
    """

    network: NetworkName
    socks: tuple[socket.socket, ...]
    left_out: tuple[str, ...]
    kept: bool = False
    """The target will send the hashes of its cached pages on stream 1."""

    turn: int = 0
    landed: tuple[Landed, ...] = ()
    """For each page stream, what the target received in the previous generation."""


async def open_again(
    order: Connect,
    here: Mapping[NetworkName, str],
    again: Reconnect,
    turn: int,
    trust: ssl.SSLContext | None = None,
) -> Streams:
    """Retry until all streams are connected, starting at `generation`.

    Raises `ConnectionRejected` if the target no longer accepts this source.
    """
    networks = sorted(order.networks, key=lambda network: network == again.broken)
    order = replace(order, networks=tuple(networks))
    while True:
        try:
            return await open_streams(order, here, Turn(turn, again.round), trust)
        except handshake.TurnedAway:
            raise
        except ClusterError:
            turn += len(networks)
            await asyncio.sleep(AGAIN_S)


async def open_streams(
    order: Connect,
    here: Mapping[NetworkName, str],
    turn: Turn = FIRST,
    trust: ssl.SSLContext | None = None,
) -> Streams:
    """Connect on the first network that responds and, with striping, on the later ones too.

    When reconnecting, each network gets its own generation number; the first connection uses 0 on
    all of them. `tls` enables encryption. Raises `PeerUnreachable` with the failure on each
    network.
    """
    there = dict(order.target.endpoint.addresses)
    on_both = [network for network in order.networks if network in there and network in here]
    failures = [f"{name}: not on both nodes" for name in order.networks if name not in on_both]
    for place, network in enumerate(on_both):
        more = on_both[place + 1 :] if order.travel.stripe else []
        try:
            with contextlib.ExitStack() as opened:
                mine = replace(turn, number=turn.number + place) if turn.number else turn
                opening = _Opening(order, here, opened, mine, trust)
                async with asyncio.timeout(CONNECT_WITHIN_S):
                    await opening.open(network, range(2))
                left_out = await opening.open_rest([network, *more])
                opened.pop_all()
                out = tuple(failures + left_out)
                socks, landed = opening.in_order(), opening.landed_in_order()
                return Streams(network, socks, out, opening.kept, mine.number, landed)
        except handshake.TurnedAway as error:
            if turn.number:
                raise
            failures.append(_said(network, error))
        except (ClusterError, TimeoutError) as error:
            failures.append(_said(network, error))
    tried = "; ".join(failures) or "no network to try"
    raise PeerUnreachable(f"cannot connect to {order.target.node} ({tried}).")


class _Opening:
    """The streams connected so far. They are closed together with `opened`."""

    def __init__(
        self,
        order: Connect,
        here: Mapping[NetworkName, str],
        opened: contextlib.ExitStack,
        turn: Turn,
        trust: ssl.SSLContext | None,
    ) -> None:
        self._order = order
        self._here = here
        self._there = dict(order.target.endpoint.addresses)
        self._opened = opened
        self._turn = turn
        self._trust = trust
        self._socks: dict[int, socket.socket] = {}
        self._landed: dict[int, Landed] = {}
        self.kept = False

    def in_order(self) -> tuple[socket.socket, ...]:
        return tuple(self._socks[stream] for stream in sorted(self._socks))

    def landed_in_order(self) -> tuple[Landed, ...]:
        return tuple(self._landed[stream] for stream in sorted(self._landed) if stream)

    async def open(self, network: NetworkName, streams: Iterable[int]) -> None:
        for stream in streams:
            self._socks[stream] = await self._connect(network, stream)

    async def open_rest(self, networks: list[NetworkName]) -> list[str]:
        """Spread the streams after the first over the reachable networks; return the failures."""
        rest = range(2, self._order.travel.streams + 1)
        tried = list(zip(networks[1:], rest, strict=False))
        ended = await asyncio.gather(
            *(self._try(network, stream) for network, stream in tried), return_exceptions=True
        )
        usable, left_out = [networks[0]], []
        for (network, _), error in zip(tried, ended, strict=True):
            if error is None:
                usable.append(network)
            elif isinstance(error, ClusterError | TimeoutError):
                left_out.append(_said(network, error))
            else:
                raise error
        missing = [stream for stream in rest if stream not in self._socks]
        async with asyncio.timeout(CONNECT_WITHIN_S):
            for stream, network in zip(missing, itertools.cycle(usable), strict=False):
                await self.open(network, [stream])
        return left_out

    async def _try(self, network: NetworkName, stream: int) -> None:
        async with asyncio.timeout(CONNECT_WITHIN_S):
            await self.open(network, [stream])

    async def _connect(self, network: NetworkName, stream: int) -> socket.socket:
        order = self._order
        there = (self._there[network], order.target.endpoint.migration_port)
        words = _greeting(order, stream, self._turn)
        here, node = self._here[network], order.target.node
        sock, answer = await handshake.knock(here, node, there, words, trust=self._trust)
        self._opened.enter_context(sock)
        if stream == 0:
            handshake.watch(sock)
        self._landed[stream] = Landed(answer.turn, answer.rounds, answer.batches)
        if stream == 1:
            self.kept = order.travel.kept and KEPT_PAGES in answer.capabilities
        return sock


def _said(network: NetworkName, error: BaseException) -> str:
    return f"{network}: {str(error) or 'timed out'}"


def _greeting(order: Connect, stream: int, turn: Turn) -> Greeting:
    # Only the first generation asks for cached pages: received pages overwrite the cached image.
    asks_kept = order.travel.kept and turn == FIRST
    return Greeting(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target.incarnation,
        order.token,
        stream,
        order.travel.streams,
        turn.number,
        (*handshake.CAPABILITIES, *((KEPT_PAGES,) if asks_kept else ())),
        turn.round,
    )
