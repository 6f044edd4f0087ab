"""Finds the leader among a cluster's coordinators, and notices when another one takes over.

A leader that is frozen, cut off or switched off closes no connection. Only the other coordinators
show that it is lost, so they are asked while a request to it is unanswered.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, TypeVar

from protocol.client.errors import CliError, Unreachable
from protocol.client.io.http import redact
from protocol.io import timeouts

Result = TypeVar("Result")
Status = Mapping[str, Any]

PROBE_TIMEOUT_S = 1.0
HEAD_START_S = 0.2
"""The coordinator in use is asked this much earlier. Usually it leads, and no other is asked."""

RECHECK_INTERVAL_S = 1.0
"""A former leader still answers reads, but with less than the new one knows."""


class Replaced(Unreachable):
    """The wait for a coordinator was given up, because it no longer leads."""


def leads(status: Status) -> bool:
    return bool(status.get("leader")) and not status.get("leader_api")


def rank(status: Status) -> tuple[bool, bool, bool]:
    """Order coordinators by what they know: the leader, an elected one, one that names a leader."""
    is_elected = status.get("elected", False)
    return leads(status), is_elected, bool(status.get("leader"))


class LeaderLocator:
    """With a single URL it asks nothing: that coordinator is what the user has chosen."""

    def __init__(self, urls: Sequence[str], get_status: Callable[[str], Awaitable[Status]]) -> None:
        self.urls = tuple(dict.fromkeys(urls))
        self.url = self.urls[0]
        """The coordinator to ask: the leader, or else the best one that answers."""

        self._get_status = get_status
        self._confirmed_at = -math.inf
        self._leader_name: str | None = None

    @property
    def has_choice(self) -> bool:
        return len(self.urls) > 1

    async def locate(self, *, for_write: bool = False) -> str:
        """Return the URL for a request.

        A write always checks first: if it went to a frozen leader, its outcome would be unknown.
        """
        now = asyncio.get_running_loop().time()
        is_recent = now < self._confirmed_at + RECHECK_INTERVAL_S
        if not self.has_choice or (is_recent and not for_write):
            return self.url
        answers = await self._probe(self.url)
        if answers and (for_write or not self._is_merely_slow(answers)):
            self._choose(answers)
        return self.url

    def on_failure(self, url: str) -> None:
        """Try another coordinator next, unless that has been chosen already."""
        if url == self.url:
            self._confirmed_at = -math.inf
            self._leader_name = None
            self.url = self.urls[(self.urls.index(url) + 1) % len(self.urls)]

    async def unless_replaced(self, url: str, work: Awaitable[Result]) -> Result:
        """Await `work`, which waits for `url`. Cancel it and raise Replaced if that is in vain."""
        if not self.has_choice:
            return await work
        working = asyncio.ensure_future(work)
        watching = asyncio.ensure_future(self.until_replaced(url))
        try:
            await asyncio.wait((working, watching), return_when=asyncio.FIRST_COMPLETED)
        finally:
            working.cancel()
            watching.cancel()
            await asyncio.gather(working, watching, return_exceptions=True)
        if working.cancelled():
            watching.result()
            raise Replaced(f"the coordinator at {redact(url)} did not answer, and no longer leads")
        return working.result()

    async def until_replaced(self, url: str) -> None:
        """Return once another coordinator leads, or `url` is silent and nobody names a leader."""
        while True:
            await asyncio.sleep(RECHECK_INTERVAL_S)
            answers = await self._probe(url)
            has_successor = any(leads(status) for other, status in answers.items() if other != url)
            names_leader = any(status.get("leader") for status in answers.values())
            if has_successor or (answers and url not in answers and not names_leader):
                self._choose(answers)
                return

    def _is_merely_slow(self, answers: Mapping[str, Status]) -> bool:
        """Return whether the leader has missed a probe, but the others still name it."""
        names = {status.get("leader") for status in answers.values()}
        is_named = self._leader_name is not None and names == {self._leader_name}
        return is_named and self.url not in answers

    def _choose(self, answers: Mapping[str, Status]) -> None:
        self.url = max(answers, key=lambda url: (rank(answers[url]), url == self.url))
        self._confirmed_at = asyncio.get_running_loop().time()
        status = answers[self.url]
        self._leader_name = status["leader"] if leads(status) else None

    async def _probe(self, first: str) -> dict[str, Status]:
        """Ask the coordinators at the same time, until one says that it leads."""
        answers: dict[str, Status] = {}

        async def ask(url: str) -> bool:
            try:
                async with timeouts.timeout(PROBE_TIMEOUT_S):
                    answers[url] = await self._get_status(url)
            except (CliError, TimeoutError):
                return False
            return leads(answers[url])

        probes = [asyncio.ensure_future(ask(first))]
        try:
            await asyncio.wait(probes, timeout=HEAD_START_S)
            if not (first in answers and leads(answers[first])):
                probes += [asyncio.ensure_future(ask(url)) for url in self.urls if url != first]
            for probe in asyncio.as_completed(probes):
                if await probe:
                    break
        finally:
            for task in probes:
                task.cancel()
            await asyncio.gather(*probes, return_exceptions=True)
        return answers
