"""The control link: the agent's single connection to the leading coordinator.

It cycles through all coordinator addresses on all networks. It moves on when a follower rejects the
agent or a frozen coordinator times out.
"""

import asyncio
import itertools
from collections.abc import Callable, Sequence
from typing import get_args

from agent.events import Event, LinkDown, LinkUp, MessageReceived
from agent.io.log import Log
from agent.membership.leader_discovery import Search
from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link, open_link
from protocol.io.outbox import Outbox
from protocol.messages import FromAgent, ToAgent

UNSENT_MAX = 1000
LOOK_EVERY_S = 2.5


class ControlLink:
    """Keeps a connection to the leader, and relays messages between it and the agent core."""

    def __init__(
        self, addresses: Sequence[tuple[str, str, int]], feed: Callable[[Event], None]
    ) -> None:
        """Each of `addresses` is (local address, coordinator address, coordinator port)."""
        self._addresses = addresses
        self._feed = feed
        self._log = Log(part="control-link")
        self._outbox: Outbox[FromAgent] | None = None
        self._hung_up = asyncio.Event()
        several = len({(host, port) for _, host, port in addresses}) > 1
        self._search = Search(len(addresses), several)

    async def run(self) -> None:
        """Connect and reconnect until cancelled."""
        search = self._search
        for local, host, port in itertools.cycle(self._addresses):
            try:
                link = await open_link(
                    host,
                    port,
                    local_addr=local,
                    timeout_s=search.connect_within_s,
                    peer="coordinator",
                )
            except PeerUnreachable as error:
                self._log.debug("unreachable", address=f"{host}:{port}", reason=str(error))
                pause_s = search.missed()
            else:
                reason = await self._talk(link)
                self._log.info("link-down", address=f"{host}:{port}", reason=reason)
                self._feed(LinkDown(reason))
                pause_s = search.ended()
            await asyncio.sleep(pause_s)

    def tell(self, message: FromAgent) -> None:
        """Send `message`, or drop it if the link is down.

        The core learns of that from `LinkDown`.
        """
        if self._outbox is None:
            return
        self._search.said(message)
        if len(self._outbox) >= UNSENT_MAX:
            self.hang_up()
        else:
            self._outbox.say(message)

    def hang_up(self) -> None:
        """Close the connection, dropping queued messages. The next one starts with a Hello."""
        self._hung_up.set()

    async def _talk(self, link: Link) -> str:
        """Run the connection until it ends, and return the reason."""
        outbox: Outbox[FromAgent] = Outbox(link)
        self._outbox = outbox
        self._hung_up.clear()
        self._search.connected(asyncio.get_running_loop().time())
        try:
            self._log.info("link-up", address=link.peer)
            self._feed(LinkUp())
            hearing = asyncio.create_task(self._hear(link))
            saying = asyncio.create_task(self._say(outbox))
            hanging = asyncio.create_task(self._hang())
            waiting = asyncio.create_task(self._until_silent())
            tasks = (hearing, saying, hanging, waiting)
            try:
                done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                return next(task for task in tasks if task in done).result()
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
        finally:
            self._outbox = None
            await link.close()

    async def _hear(self, link: Link) -> str:
        try:
            async for message in link:
                if not isinstance(message, get_args(ToAgent)):
                    return f"unexpected {type(message).__name__} from the coordinator"
                self._search.heard(message, asyncio.get_running_loop().time())
                self._feed(MessageReceived(message))
        except (PeerUnreachable, ProtocolError) as error:
            return str(error)
        return "the coordinator closed the link"

    async def _until_silent(self) -> str:
        """Return once the coordinator times out. Each received message extends the deadline."""
        loop = asyncio.get_running_loop()
        while (left_s := self._search.silent_at - loop.time()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(min(left_s, LOOK_EVERY_S))
        self._search.fell_silent()
        return f"no message from the coordinator for {self._search.silence_s:g} s"

    async def _say(self, outbox: Outbox[FromAgent]) -> str:
        try:
            await outbox.sent()
        except (PeerUnreachable, ProtocolError) as error:  # ProtocolError: oversized message
            return str(error)
        return "the send queue was closed"

    async def _hang(self) -> str:
        await self._hung_up.wait()
        return "this node closed the link"
