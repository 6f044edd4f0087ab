"""Who is let in at the target: the connections of an attempt's source, turn after turn.

A source whose connection breaks connects again, and the newest turn is the one that counts. What is
left of the turn before has ended before a stream of the next one writes a page, and what it had
brought is told to the source, which sends the rest.
"""

import asyncio
import hmac
import socket
from dataclasses import dataclass, field

from agent.actions import Reserve
from agent.memory.page_runs import PageMap
from agent.migration.io import handshake, kept_pages
from agent.migration.io.control_stream import Talk
from agent.migration.postcopy.io.target import Pulling
from agent.migration.stream.io.receiver import PageReceiver
from agent.migration.stream.io.tls_socket import EncryptedSocket
from agent.vm.io.instance import Vm
from protocol.messages import Greeted, Greeting, PullGreeting

STREAMS_MAX = 16


@dataclass(slots=True)
class Arrivals:
    """What one turn of a source has connected. `landed`: pages and streams that are in, by round.

    It `stands` once all its streams are there, and only then do pages come. Nobody hears it any
    more when it `is_over`.
    """

    turn: int = 0
    round: int = 0
    streams: int = 0
    talk: Talk | None = None
    receivers: dict[int, PageReceiver] = field(default_factory=dict)
    landed: dict[int, list[int]] = field(default_factory=dict)
    stands: bool = False
    is_over: bool = False

    @property
    def is_whole(self) -> bool:
        return self.talk is not None and len(self.receivers) == self.streams

    def leave(self) -> None:
        self.is_over = True
        if self.talk is not None:
            self.talk.close()

    def forget(self) -> None:
        """Of one that does not stand: none of its streams has begun, so nothing is waited for."""
        assert not self.stands, "streams that may write end first"
        for receiver in self.receivers.values():
            receiver.close()
        self.talk, self.streams = None, 0
        self.receivers.clear()

    async def end(self) -> None:
        """Once this returns nothing of it writes to the memory any more."""
        self.leave()
        for receiver in self.receivers.values():
            await asyncio.to_thread(receiver.close)


@dataclass(frozen=True, slots=True)
class Brought:
    """What was in memory when `turn` had ended: of each stream its whole rounds, and how many
    batches of the next.
    """

    turn: int
    streams: dict[int, tuple[int, int]]


@dataclass(slots=True)
class Incoming:
    """One attempt, seen from the target. `clearing`: what is left of a turn that broke is being
    ended, or has ended, and the source may come again.
    """

    order: Reserve
    vm: Vm
    job: asyncio.Task[None] | None = None
    now: Arrivals = field(default_factory=Arrivals)
    clearing: asyncio.Task[None] | None = None
    brought: Brought | None = None
    fresh: PageMap | None = None
    pulling: Pulling | None = None

    async def clear(self, broken: Arrivals) -> None:
        """End what is left of a turn, and keep in mind what it has brought."""
        await broken.end()
        if broken.stands:
            streams = {number: stream.landed for number, stream in broken.receivers.items()}
            self.brought = Brought(broken.turn, streams)
        broken.receivers.clear()

    def turns(self, said: Greeting) -> None:
        """From now on only connections of this turn count. What was before it has been cleared, or
        never stood.
        """
        if not self.now.is_over:
            self.now.leave()
            self.now.forget()
        self.now = Arrivals(said.turn, said.round)


def greeted(said: Greeting | PullGreeting, incoming: Incoming) -> Greeted:
    if isinstance(said, PullGreeting):
        return Greeted(said.attempt, 0, ())
    more = (kept_pages.KEPT_PAGES,) if tells_kept(said, incoming.vm) else ()
    common = (*handshake.common(said.capabilities), *more)
    if said.turn == 0 or incoming.brought is None:
        return Greeted(said.attempt, said.stream, common)
    rounds, batches = incoming.brought.streams.get(said.stream, (0, 0))
    return Greeted(said.attempt, said.stream, common, incoming.brought.turn, rounds, batches)


def tells_kept(said: Greeting, vm: Vm) -> bool:
    return said.stream == 1 and vm.image is not None and kept_pages.KEPT_PAGES in said.capabilities


def why_unproven(sock: socket.socket, incoming: Incoming) -> str | None:
    """Why this connection is not one on which the attempt's source would come; None if it is."""
    shown = sock.session.peer if isinstance(sock, EncryptedSocket) else b""
    if shown == incoming.order.certificate:
        return None
    if not shown:
        return "it is not encrypted, and the attempt is to be"
    return "it shows another certificate than the attempt's source has"


def why_unknown(said: Greeting | PullGreeting, incoming: Incoming) -> str | None:
    """Why this is not the source that was announced; None if it is."""
    order = incoming.order
    if not hmac.compare_digest(said.token.encode(), order.token.encode()):
        return "it does not know the attempt's token"
    told = (said.cluster, said.vm, said.epoch, said.source_incarnation, said.target_incarnation)
    known = (
        order.cluster,
        order.vm,
        order.epoch,
        order.source_incarnation,
        order.target_incarnation,
    )
    if told != known:
        return "it names another cluster, VM, epoch or incarnation than the attempt's"
    if incoming.fresh is None or incoming.vm.is_ending:
        return "the memory is not reserved"
    return None


def why_not(said: Greeting | PullGreeting, incoming: Incoming) -> str | None:
    """Why this connection of the source is not the one that is due; None if it is."""
    if (unknown := why_unknown(said, incoming)) is not None:
        return unknown
    now = incoming.now
    if isinstance(said, PullGreeting):
        return None if now.stands else "its streams are not there yet"
    if not 1 <= said.streams <= STREAMS_MAX or not 0 <= said.stream <= said.streams:
        return f"stream {said.stream} of {said.streams} is none of 1 to {STREAMS_MAX}"
    if said.turn != now.turn or now.is_over:
        return f"turn {said.turn} of its source is over"
    if now.streams not in (0, said.streams):
        return "its streams are not as many as those before it said"
    if said.turn and (reason := _why_not_the_rest(said, incoming)) is not None:
        return reason
    taken = now.talk is not None if said.stream == 0 else said.stream in now.receivers
    return f"stream {said.stream} is there already" if taken else None


def _why_not_the_rest(said: Greeting, incoming: Incoming) -> str | None:
    """Why what it would send is not what is missing."""
    brought = incoming.brought
    if brought is None or len(brought.streams) != said.streams:
        return "it goes on with other streams than it began with"
    rounds = [rounds for rounds, _ in brought.streams.values()]
    if said.round != incoming.now.round or not max(rounds) - 1 <= said.round <= min(rounds):
        return f"it goes on with round {said.round}, which is not the one that broke off"
    return None
