"""A lab's HTTP API. Only what certainly had no effect is asked again."""

import asyncio
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from hvlab.errors import Inconclusive, LabError, Refused, Unreachable

PATIENCE_S = 3.0
"""So long a coordinator may be restarting, or another one on its way to lead."""

ANSWER_WITHIN_S = 75.0
"""The coordinator itself says after a minute that it does not know."""

AGAIN_AFTER_S = 0.1
NOT_HERE = (421, 503)
"""Nothing was done there: another coordinator leads, or nobody does yet."""


class Api:
    """The API of a lab, at each of its coordinators; belongs to no event loop."""

    def __init__(self, urls: Iterable[str], patience_s: float = PATIENCE_S) -> None:
        self._urls = deque(urls)
        self._timeout_s = patience_s

    async def get(self, path: str, **query: Any) -> Any:
        known = {key: str(value) for key, value in query.items() if value is not None}
        return await self._ask("GET", path, params=known)

    async def post(self, path: str, body: Mapping[str, Any]) -> Any:
        return await self._ask("POST", path, json=body)

    async def _ask(self, method: str, path: str, **content: Any) -> Any:
        loop = asyncio.get_running_loop()
        give_up_at = loop.time() + self._timeout_s
        while True:
            status, data = await self._once(method, f"{self._urls[0]}/api/v1{path}", content)
            if 0 < status < 400:
                return data
            if (status and status not in NOT_HERE) or loop.time() >= give_up_at:
                raise _error(status, data)
            self._urls.rotate(-1)
            await asyncio.sleep(AGAIN_AFTER_S)

    async def _once(self, method: str, url: str, content: Mapping[str, Any]) -> tuple[int, Any]:
        """Status and answer; status 0 if nobody heard the question."""
        import aiohttp  # pytest imports this module whenever it starts, and aiohttp takes 0.1 s

        # A connection for each question: where one is used again, nobody can tell whether a
        # question that met its end had arrived.
        connector = aiohttp.TCPConnector(force_close=True)
        timeout = aiohttp.ClientTimeout(total=ANSWER_WITHIN_S)
        try:
            async with (
                aiohttp.ClientSession(connector=connector, timeout=timeout) as session,
                session.request(method, url, **content) as reply,
            ):
                return reply.status, await reply.json(content_type=None)
        except aiohttp.ClientConnectorError as exc:
            return 0, f"no API answers at {url}: {exc.os_error.strerror}"
        except (aiohttp.ClientError, TimeoutError, ValueError) as exc:
            lost = f"the answer of {url} was lost ({str(exc) or 'nothing came in time'})"
            if method == "GET":  # it has changed nothing
                return 0, lost
            raise Inconclusive(f"{lost}: it may have been done, so look first") from exc


def _error(status: int, data: Any) -> LabError:
    if status == 0:
        return Unreachable(data)
    kind = Inconclusive if status >= 500 and status != 503 else Refused
    match data:
        case {"error": {"code": str(code), "message": str(sentence)}}:
            return kind(sentence, code)
    return kind(f"the API answered {status}: {data}")
