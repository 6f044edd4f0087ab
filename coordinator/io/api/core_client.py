"""The handlers' access to the core: send a request, or read the latest status snapshot."""

import asyncio
from collections.abc import Iterable
from http import HTTPStatus

from coordinator.io.api.route import Reply, error, reply_to
from coordinator.io.driver import Occupant
from coordinator.requests import Request, Unknown
from coordinator.status.snapshot import Data, Picture
from protocol.suggestions import unknown

ASK_S = 60.0
"""How long a request waits for the store and for a view to commit.

After that its outcome is reported as unknown.
"""

NOT_YET = Unknown(
    "The request timed out and may still take effect. Check the state before you retry."
)


class Asker:
    def __init__(self, driver: Occupant, ask_s: float = ASK_S) -> None:
        self._driver = driver
        self._ask_s = ask_s

    @property
    def picture(self) -> Picture:
        return self._driver.picture()

    async def ask(self, request: Request, status: int) -> Reply:
        try:
            async with asyncio.timeout(self._ask_s):
                return reply_to(await self._driver.ask(request), status)
        except TimeoutError:
            return reply_to(NOT_YET, status)

    def unknown_attempt(self, number: str) -> Reply:
        message = f"There is no migration attempt {number!r}: check the attempt number."
        return self.missing("unknown-attempt", message)

    def unknown(
        self, thing: str, name: str, rows: Iterable[Data], otherwise: str = "check the name"
    ) -> Reply:
        """Return the error for a name that is not in `rows`, suggesting a similar one if there is
        any.
        """
        message = unknown(thing, name, (row["name"] for row in rows if row["name"]), otherwise)
        return self.missing(f"unknown-{thing.split()[-1].lower()}", message)

    def missing(self, code: str, message: str) -> Reply:
        """Return 404, or 503 if this coordinator is not leading and so may have stale data."""
        if waiting := self.picture.waiting:
            return error(HTTPStatus.SERVICE_UNAVAILABLE, "no-quorum", waiting)
        return error(HTTPStatus.NOT_FOUND, code, message)


def done(reply: Reply) -> bool:
    return reply.status < HTTPStatus.BAD_REQUEST
