"""The control link: the agent's single connection to the leading coordinator.

It cycles through all coordinator addresses on all networks. It moves on when a follower rejects the
agent or a frozen coordinator times out.
"""

import asyncio
import itertools
from collections.abc import Callable, Sequence
from typing import get_args

from agent.events import Event, LinkDown, LinkUp, MessageReceived
from agent.io.log import Logger
from agent.membership.leader_discovery import LeaderDiscovery
from protocol.auth.io.authenticator import NO_SECRET, Authenticator, NotAuthenticated
from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link, open_link
from protocol.io.outbox import Outbox
from protocol.messages import FromAgent, Hello, RouteReport, RoutesReported, ToAgent
from protocol.messages.rejections import REJECTED_PEERS_MAX, PeersRejected, RejectedPeer
from protocol.names import Incarnation
from protocol.version import describe_other_release

SEND_QUEUE_MAX = 1000
DEADLINE_CHECK_INTERVAL_S = 2.5
REJECTIONS_INTERVAL_S = 2.0
ROUTES_DELAY_S, ROUTES_INTERVAL_S = 0.05, 1.0
COORDINATOR = "coordinator"
REFUSAL_WINDOW_S = 1.0
CLOSED = "the coordinator closed the link"
CLOSED_UNANSWERED = (
    f"{CLOSED} without an answer. It is not running, or {describe_other_release(None, 'this node')}"
)
"""Later coordinators say so when they refuse another release."""


class ControlLink:
    """Keeps a connection to the leader, and relays messages between it and the agent core."""

    def __init__(
        self,
        addresses: Sequence[tuple[str, str, int]],
        feed: Callable[[Event], None],
        auth: Authenticator = NO_SECRET,
        routes: Callable[[], tuple[RouteReport, ...]] = tuple,
    ) -> None:
        """Each of `addresses` is (local address, coordinator address, coordinator port)."""
        self._addresses = addresses
        self._feed = feed
        self._auth = auth
        self._routes = routes
        self._is_refused = False
        """The last coordinator wanted a secret. That is logged with a rate limit, unlike links."""

        self._log = Logger(part="control-link")
        self._outbox: Outbox[FromAgent] | None = None
        self._incarnation = Incarnation("")
        self._disconnect_requested = asyncio.Event()
        several = len({(host, port) for _, host, port in addresses}) > 1
        self._discovery = LeaderDiscovery(len(addresses), several)

    async def run(self) -> None:
        """Connect and reconnect until cancelled."""
        discovery = self._discovery
        for local, host, port in itertools.cycle(self._addresses):
            try:
                link = await open_link(
                    host,
                    port,
                    local_addr=local,
                    timeout_s=discovery.connect_timeout_s,
                    peer=COORDINATOR,
                )
                await link.authenticate(self._auth, discovery.handshake_timeout_s)
            except PeerUnreachable as error:
                self._log.debug("unreachable", address=f"{host}:{port}", reason=str(error))
                delay_s = discovery.on_attempt_failed()
            else:
                reason = await self._run_connection(link)
                if self._is_refused:
                    delay_s = discovery.on_attempt_failed()
                else:
                    self._log.info("link-down", address=f"{host}:{port}", reason=reason)
                    delay_s = discovery.on_disconnected()
                self._feed(LinkDown(reason))
            await asyncio.sleep(delay_s)

    @property
    def is_welcomed(self) -> bool:
        """Whether a coordinator is connected that has welcomed this agent."""
        return self._outbox is not None and self._discovery.was_welcomed

    def send(self, message: FromAgent) -> None:
        """Send `message`, or drop it if the link is down.

        The core learns of that from `LinkDown`.
        """
        if self._outbox is None:
            return
        self._discovery.on_sent(message)
        if isinstance(message, Hello):
            self._incarnation = message.incarnation
        if len(self._outbox) >= SEND_QUEUE_MAX:
            self.disconnect()
        else:
            self._outbox.put(message)

    def disconnect(self) -> None:
        """Close the connection, dropping queued messages. The next one starts with a Hello."""
        self._disconnect_requested.set()

    async def _run_connection(self, link: Link) -> str:
        """Run the connection until it ends, and return the reason."""
        outbox: Outbox[FromAgent] = Outbox(link)
        self._outbox = outbox
        self._disconnect_requested.clear()
        self._discovery.on_connected(asyncio.get_running_loop().time())
        try:
            if not self._is_refused:
                self._log.info("link-up", address=link.peer)
            self._is_refused = False
            self._feed(LinkUp())
            receiver = asyncio.create_task(self._receive_loop(link))
            sender = asyncio.create_task(self._send_loop(outbox))
            closer = asyncio.create_task(self._wait_for_disconnect())
            watchdog = asyncio.create_task(self._wait_for_timeout())
            reporter = asyncio.create_task(self._report_rejections())
            routes = asyncio.create_task(self._report_routes())
            tasks = (receiver, sender, closer, watchdog, reporter, routes)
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

    async def _receive_loop(self, link: Link) -> str:
        loop = asyncio.get_running_loop()
        refused_until = loop.time() + REFUSAL_WINDOW_S
        try:
            async for message in link:
                refused_until = 0.0
                if not isinstance(message, get_args(ToAgent)):
                    self._auth.check_reply(message, link.peer, link.remote[0])
                    return f"unexpected {type(message).__name__} from the coordinator"
                self._discovery.on_received(message, loop.time())
                self._feed(MessageReceived(message))
        except (PeerUnreachable, ProtocolError) as error:
            self._is_refused = isinstance(error, NotAuthenticated)
            return str(error)
        return CLOSED_UNANSWERED if loop.time() < refused_until else CLOSED

    async def _wait_for_timeout(self) -> str:
        """Return once the coordinator times out. Each received message extends the deadline."""
        loop = asyncio.get_running_loop()
        while (left_s := self._discovery.deadline - loop.time()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(min(left_s, DEADLINE_CHECK_INTERVAL_S))
        self._discovery.on_timeout()
        return f"no message from the coordinator for {self._discovery.idle_timeout_s:g} s"

    async def _send_loop(self, outbox: Outbox[FromAgent]) -> str:
        try:
            await outbox.run()
        except PeerUnreachable as error:
            return str(error)
        except ProtocolError as error:  # too big
            self._log.error("message-not-sendable", reason=str(error))
            return str(error)
        return "the send queue was closed"

    async def _report_rejections(self) -> str:
        """Tell the coordinator about authentication failures with other agents. Never returns."""
        failures = self._auth.failures
        reported: tuple[RejectedPeer, ...] = ()
        while True:
            await asyncio.sleep(REJECTIONS_INTERVAL_S)
            peers = tuple(
                RejectedPeer(failure.peer, failure.address, failure.reason, failure.count)
                for failure in (*failures.current(), *failures.unnamed())
                if failure.peer != COORDINATOR
            )[:REJECTED_PEERS_MAX]
            if peers != reported:
                self.send(PeersRejected(self._incarnation, peers))
                reported = peers

    async def _report_routes(self) -> str:
        """Let a coordinator without quorum show which nodes hear each other."""
        await asyncio.sleep(ROUTES_DELAY_S)
        while not self._discovery.was_welcomed:  # after that, each Pong has them
            if routes := self._routes():
                self.send(RoutesReported(self._incarnation, routes))
            await asyncio.sleep(ROUTES_INTERVAL_S)
        return await self._wait_for_disconnect()

    async def _wait_for_disconnect(self) -> str:
        await self._disconnect_requested.wait()
        return "this node closed the link"
