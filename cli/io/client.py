"""HTTP to the coordinator. Only what certainly had no effect is asked again."""

import asyncio
import copy
from collections import deque
from collections.abc import AsyncIterator
from typing import Any, Self

from cli.errors import NoApi, ShellError
from cli.io.http import Http
from cli.paths import path as path_of
from cli.sse import Heard

PREFIX = "/api/v1"
STATUS = f"{PREFIX}/status"
PATIENCE_S = 3.0
"""So long a coordinator may be restarting; for longer is nobody there."""

AGAIN_AFTER_S = 0.1
MISDIRECTED = 421
NOT_HERE = (MISDIRECTED, 503)
"""Nothing was done there: another coordinator leads, or none does yet."""

SETTLING = "view-pending"
"""Refused, since members or votes have just changed: that goes by itself."""

SETTLED_AFTER = 8
"""So many times as long as for a coordinator is waited for that."""

LED_WITHIN_S = 1.0
"""So soon one of several coordinators says whether it leads; a frozen one never does."""


class Client:
    """The API at one address, or at those of several coordinators with commas between them:
    then the one that leads is asked, since others know less of what nodes tell, or any if none
    does. A call that changes something is sent anew only if it never arrived, or was answered
    with 'not ready, nothing was done'.
    """

    def __init__(self, url: str, *, patience_s: float = PATIENCE_S) -> None:
        self._urls = deque(one.strip().rstrip("/").removesuffix(PREFIX) for one in url.split(","))
        self.timeout_s = patience_s
        self._is_led = len(self._urls) == 1
        """Whether the first URL is the leader's, as far as anybody knows."""

        self._prefix = PREFIX
        self._http = Http()

    def of(self, cluster: str) -> Self:
        """The same, for that cluster of the lab."""
        other = copy.copy(self)
        other._prefix = PREFIX + (path_of("clusters", cluster) if cluster else "")
        return other

    @property
    def url(self) -> str:
        """Who is asked first."""
        return self._urls[0]

    async def get(self, path: str, **query: Any) -> Any:
        params = {key: str(value) for key, value in query.items() if value is not None}
        return await self._ask("GET", path, params=params)

    async def post(self, path: str, body: dict[str, Any] | None = None) -> Any:
        return await self._ask("POST", path, body=body)

    async def put(self, path: str, body: dict[str, Any]) -> Any:
        return await self._ask("PUT", path, body=body)

    async def patch(self, path: str, body: dict[str, Any]) -> Any:
        return await self._ask("PATCH", path, body=body)

    async def delete(self, path: str) -> Any:
        return await self._ask("DELETE", path)

    async def _ask(
        self,
        method: str,
        path: str,
        *,
        params: dict[str, str] | None = None,
        body: dict[str, Any] | None = None,
    ) -> Any:
        loop = asyncio.get_running_loop()
        began = loop.time()
        if not self._is_led:
            await self._look_for_leader()
        url = self.url
        while True:
            try:
                return await self._http.ask(url, method, self._prefix + path, params, body)
            except ShellError as exc:
                status = getattr(exc, "status", None)
                if status == MISDIRECTED and url == self.url:
                    url = await self._leader()
                    if url != self.url:
                        continue
                if loop.time() >= began + self._worth_asking_for_s(exc):
                    raise
            await asyncio.sleep(AGAIN_AFTER_S)
            if len(self._urls) > 1:  # whoever led may lead no more
                self._urls.rotate(-1)
                await self._look_for_leader()
            url = self.url

    def _worth_asking_for_s(self, error: ShellError) -> float:
        """Only what certainly had no effect, and may have one soon, is asked again."""
        if error.code == SETTLING:
            return SETTLED_AFTER * self.timeout_s
        is_away = isinstance(error, NoApi) or getattr(error, "status", None) in NOT_HERE
        return self.timeout_s if is_away else 0.0

    async def _look_for_leader(self) -> None:
        """It comes first from now on, if there is one."""
        self._is_led = False
        for url in tuple(self._urls):
            try:
                async with asyncio.timeout(LED_WITHIN_S):
                    status = await self._http.ask(url, "GET", STATUS, None, None)
            except (ShellError, TimeoutError):
                continue
            if status.get("leader") and not status.get("leader_api"):
                self._urls.rotate(-self._urls.index(url))
                self._is_led = True
                return

    async def _leader(self) -> str:
        """Where the coordinator leads that this one follows, as far as it knows."""
        try:
            status = await self._http.ask(self.url, "GET", STATUS, None, None)
        except ShellError:
            return self.url
        return str(status.get("leader_api") or self.url).rstrip("/").removesuffix(PREFIX)

    async def events(self, after: int) -> AsyncIterator[Heard]:
        """Follow the event stream; a broken or gapped one goes on where it was."""
        last = after
        loop = asyncio.get_running_loop()
        heard_at = loop.time()
        while True:
            try:
                async for heard in self._http.events(self.url, f"{self._prefix}/events", last):
                    heard_at = loop.time()
                    if heard.event == "gap":
                        break
                    if heard.event == "event" and heard.id.isdecimal():
                        last = int(heard.id)
                    yield heard
            except NoApi:
                if loop.time() >= heard_at + self.timeout_s:
                    raise
                self._urls.rotate(-1)
            await asyncio.sleep(AGAIN_AFTER_S)
