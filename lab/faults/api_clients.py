"""What clients of the API do when nobody expects it: no program is hurt, and yet much can fail."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from cli.errors import Inconclusive, ShellError
from cli.io.client import PREFIX, Client
from lab.deploy.leaders import leading_api
from lab.errors import LabError
from lab.faults.interface import Fault

READERS = 20


async def open_attempt(api: Client) -> dict[str, Any]:
    """The newest migration that is not decided; LabError if there is none."""
    rows: list[dict[str, Any]] = await api.get("/attempts")
    found = next((row for row in rows if row["outcome"] is None), None)
    if found is None:
        raise LabError("no migration is under way: begin one, such as hvlab migrate sql01")
    return found


@dataclass
class CancelledTwice(Fault):
    """Two people cancel the newest migration at once: it ends one way, and both are told so."""

    attempt: int = 0
    answers: list[str] = field(default_factory=list)

    async def apply(self) -> None:
        api = Client(await leading_api(self.lab))
        self.attempt = int((await open_attempt(api))["attempt"])
        await asyncio.gather(self._cancel(api), self._cancel(api))

    async def _cancel(self, api: Client) -> None:
        try:
            await api.post(f"/attempts/{self.attempt}/cancel")
        except ShellError as refusal:
            self.answers.append(str(refusal))
        else:
            self.answers.append("accepted")

    async def verify(self) -> str:
        if "accepted" not in self.answers:
            raise Inconclusive(f"attempt {self.attempt} was decided before: {self.answers[0]}")
        return f"attempt {self.attempt} was cancelled, and the answers were {self.answers}"

    async def heal(self) -> None:
        """What is cancelled stays so."""

    async def verify_healed(self) -> None:
        """Nothing was broken."""


@dataclass
class DeafReaders(Fault):
    """Twenty clients ask for the stream of events, and read none of it."""

    open: list[asyncio.StreamWriter] = field(default_factory=list, repr=False)

    async def apply(self) -> None:
        url = urlsplit(await leading_api(self.lab))
        ask = f"GET {PREFIX}/events?after=0 HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode()
        for _ in range(READERS):
            # With the least that a stream can hold, so that it is full soon.
            reader, writer = await asyncio.open_connection(url.hostname, url.port, limit=64)
            self.open.append(writer)
            writer.write(ask)
            if b" 200 " not in await reader.readline():
                raise LabError("the coordinator has no room for so many readers")
            writer.transport.pause_reading()  # type: ignore[attr-defined]

    async def verify(self) -> str:
        left = sum(not writer.is_closing() for writer in self.open)
        if left < READERS:
            raise Inconclusive(f"only {left} of {READERS} readers are still connected")
        return f"{left} clients read nothing"

    async def heal(self) -> None:
        for writer in self.open:
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()

    async def verify_healed(self) -> None:
        api = Client(await leading_api(self.lab))
        await api.get("/status")
