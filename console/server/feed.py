"""Follows one cluster through the API's event stream, on behalf of all pages that show it.

The stream delivers the status, events and migration progress. Anything else is fetched only while a
view needs it. A feed without pages disconnects, so an unused console costs the cluster nothing.
"""

import asyncio
import contextlib
import json
import logging
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Protocol
from urllib.parse import parse_qsl

from cli.errors import CliError, RequestRefused, Unreachable
from cli.io.client import Client
from cli.io.http import Http
from cli.paths import path as path_of
from console.model.state import CLUSTER, EVENTS_MAX, ClusterState, Data
from protocol.client.io.api_client import PREFIX, is_downgrade
from protocol.io import timeouts

FindApis = Callable[[], Sequence[str]]
"""Returns the URL of each coordinator. They may change when a lab is resumed."""

RECONNECT_S = 0.25
ANSWER_TIMEOUT_S = 4.0
"""A coordinator that is silent for this long counts as lost. A frozen one keeps its connections."""

PROBE_INTERVAL_S = 1.0
FETCH_INTERVAL_S = 0.15
POLL_INTERVAL_S = 0.7
"""Some settings change without an event, so details are also fetched this often."""

POLL_INTERVAL_MIGRATING_S = 3.0
FETCH_DELAY_MIGRATING_S = 0.6
"""Every request interrupts the coordinator, so during a migration changes are fetched together."""

IDLE_FACTOR = 10
"""Between two polls, the coordinator is left alone this many times as long as the first took."""

NO_COORDINATOR = "the lab has been removed: start it again with hvlab up"

log = logging.getLogger(__name__)


class Watcher(Protocol):
    def needs(self) -> Iterable[str]:
        """Return the API paths to keep in the state's `details`."""

    def refresh(self) -> None:
        """Called when the state has changed. Must not block."""


class _Reconnect(Exception):
    """Nothing is wrong, but another coordinator leads or the event log must be read again."""


class Feed:
    """The state of one cluster; "" is the coordinator's first."""

    def __init__(self, find_apis: FindApis, cluster: str = "") -> None:
        self.cluster = cluster
        self.state = ClusterState()
        self._find_apis = find_apis
        self._prefix = PREFIX + (path_of("clusters", cluster) if cluster else "")
        self._http = Http()
        self._url = ""
        self._leader_url = ""
        self._watchers: set[Watcher] = set()
        self._task: asyncio.Task[None] | None = None
        self._changed = asyncio.Event()
        self._awaited = asyncio.Event()
        self._published = asyncio.Event()
        self._wanted_attempts: set[int] = set()

    def client(self) -> Client:
        """Return a client for commands, which tries the connected coordinator first."""
        urls = [url for url in (*self._find_apis(), self._leader_url) if url]
        if not urls:
            raise Unreachable(NO_COORDINATOR)
        urls.sort(key=lambda url: url != self._url)
        return Client(",".join(urls), http=self._http).for_cluster(self.cluster)

    def watch(self, watcher: Watcher) -> None:
        self._watchers.add(watcher)
        if self._task is None:
            self._task = asyncio.create_task(self._run())

    def unwatch(self, watcher: Watcher) -> None:
        self._watchers.discard(watcher)
        if not self._watchers and self._task is not None:
            self._task.cancel()
            self._task, self.state = None, ClusterState()

    async def first_answer(self, timeout_s: float) -> None:
        """Wait until the status, or the reason for its absence, is known."""
        await self.wait_until(lambda state: bool(state.status or state.problem), timeout_s)

    async def wait_until(
        self, is_reached: Callable[[ClusterState], bool], timeout_s: float = ANSWER_TIMEOUT_S
    ) -> None:
        """Wait for the stream to catch up with a change. Gives up silently."""
        with contextlib.suppress(TimeoutError):
            async with timeouts.timeout(timeout_s):
                while not is_reached(self.state):
                    await self._published.wait()

    def fetch_soon(self) -> None:
        """Fetch the details again, because they may have changed."""
        self._changed.set()

    def fetch_now(self) -> None:
        """Fetch the details, because a view is waiting for one."""
        self._awaited.set()
        self._changed.set()

    def fetch_attempt(self, number: int) -> None:
        """Fetch a migration's record, which the stream may skip if the migration is short."""
        self._wanted_attempts.add(number)
        self._changed.set()

    def _publish(self) -> None:
        self._published.set()
        self._published = asyncio.Event()
        for watcher in self._watchers:
            watcher.refresh()

    async def _run(self) -> None:
        while True:
            problem, is_refused = "", False
            try:
                await self._connect()
                async with asyncio.TaskGroup() as group:
                    group.create_task(self._read_stream())
                    group.create_task(self._fetch_details())
                    group.create_task(self._probe())
                    group.create_task(self._follow_leader())
            except* _Reconnect:
                pass
            except* CliError as errors:
                problem = str(errors.exceptions[0]).rstrip(".")
                is_refused = isinstance(errors.exceptions[0], RequestRefused)
            except* Exception:
                log.exception("the feed failed")
                problem = "the console cannot read the coordinator's answer: see its output"
            if problem and problem != self.state.problem:
                self.state.problem, self.state.is_refused = problem, is_refused
                self._publish()
            await asyncio.sleep(RECONNECT_S)

    async def page(self, path: str) -> bytes:
        """Return one of the coordinator's own pages."""
        return await self._http.page(self.client().url, path)

    async def _get(self, url: str, path: str) -> Any:
        try:
            return await self._get_once(url, path)
        except RequestRefused as error:
            if not await self._http.find_token(url, error):
                raise
        return await self._get_once(url, path)

    async def _get_once(self, url: str, path: str) -> Any:
        path, _, query = path.partition("?")
        try:
            async with timeouts.timeout(ANSWER_TIMEOUT_S):
                return await self._http.request(url, "GET", path, dict(parse_qsl(query)), None)
        except TimeoutError:
            raise Unreachable(
                f"the coordinator did not answer within {ANSWER_TIMEOUT_S:g} s"
            ) from None

    async def _connect(self) -> None:
        """Choose the leader, or else any coordinator that answers, and take its status."""
        url = await self.client().locator.locate()
        status = await self._get(url, f"{self._prefix}/status")
        self._url = url
        if status["cluster_id"] != self.state.status.get("cluster_id"):
            self.state.forget_history()
        self.state.problem = ""
        # Fetched first, so that no page is drawn with the labels of another personality.
        fetched = await self._fetch_all([CLUSTER] if status["cluster"] else [])
        self._set_status(status)
        self.state.set_details(self.state.details | fetched)
        self._publish()

    def _set_status(self, status: Data) -> None:
        self.state.set_status(status)
        self.state.heard_at = time.time()
        self._changed.set()

    async def _read_stream(self) -> None:
        state = self.state
        if not state.events:
            with contextlib.suppress(RequestRefused):  # the store may be unreadable
                state.add_events(
                    await self._get(self._url, f"{self._prefix}/log?limit={EVENTS_MAX}")
                )
            self._publish()
        stream = self._http.events(self._url, f"{self._prefix}/events", state.last_event)
        async with contextlib.aclosing(stream):
            async for event in stream:
                data = json.loads(event.data)
                match event.event:
                    case "state":
                        self._set_status(data)
                    case "event":
                        state.add_events([data])
                        self._changed.set()
                    case "progress":
                        state.set_attempt(data)
                        state.last_streamed = data["attempt"]
                    case "gap":
                        state.forget_history()
                        raise _Reconnect
                self._publish()
        raise Unreachable("the coordinator closed the event stream")

    async def _follow_leader(self) -> None:
        locator = self.client().locator
        if locator.has_choice:
            await locator.until_replaced(self._url)
            raise _Reconnect

    async def _probe(self) -> None:
        """Check that the coordinator still answers, and that no other one leads."""
        while True:
            await asyncio.sleep(PROBE_INTERVAL_S)
            leader_url = self.state.status["leader_api"]
            if leader_url and not is_downgrade(self._url, leader_url):
                self._leader_url = leader_url.rstrip("/").removesuffix(PREFIX)
                raise _Reconnect
            await self._get(self._url, f"{PREFIX}/validation-tests")  # needs no status snapshot
            self.state.heard_at = time.time()

    async def _fetch_details(self) -> None:
        loop, state = asyncio.get_running_loop(), self.state
        while True:
            self._changed.clear()
            self._awaited.clear()
            began = loop.time()
            needed = {path for watcher in self._watchers for path in watcher.needs()}
            numbers, self._wanted_attempts = self._wanted_attempts | state.missing_attempts(), set()
            attempts = {f"/attempts/{number}": number for number in numbers}
            fetched = await self._fetch_all([*needed, *attempts])
            details = {path: fetched[path] for path in needed if path in fetched}
            for path, number in attempts.items():
                if path in fetched:
                    state.set_attempt(fetched[path])
                else:
                    state.attempts.pop(number, None)
            if attempts or details != state.details:
                state.set_details(details)
                self._publish()
            took_s = loop.time() - began
            poll_s = POLL_INTERVAL_MIGRATING_S if state.migrating else POLL_INTERVAL_S
            await _wait(self._awaited, max(FETCH_INTERVAL_S, took_s))  # a large cluster is slow
            await _wait(self._changed, max(poll_s, IDLE_FACTOR * took_s))
            if state.migrating:
                await _wait(self._awaited, FETCH_DELAY_MIGRATING_S)

    async def _fetch_all(self, paths: Sequence[str]) -> dict[str, Any]:
        """Fetch together, so that one snapshot can answer all. Refused paths are left out."""
        requests = (self._get(self._url, self._prefix + path) for path in paths)
        answers = await asyncio.gather(*requests, return_exceptions=True)
        for answer in answers:
            if isinstance(answer, Unreachable):
                raise answer
        pairs = zip(paths, answers, strict=True)
        return {path: body for path, body in pairs if not isinstance(body, BaseException)}


async def _wait(event: asyncio.Event, timeout_s: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with timeouts.timeout(timeout_s):
            await event.wait()


class Feeds:
    """One feed for each cluster that a page has asked for."""

    def __init__(self, find_apis: FindApis) -> None:
        self._find_apis = find_apis
        self._feeds: dict[str, Feed] = {}

    def of(self, cluster: str) -> Feed:
        """Raises UsageError if `cluster` cannot be a name."""
        if cluster not in self._feeds:
            self._feeds[cluster] = Feed(self._find_apis, cluster)
        return self._feeds[cluster]
