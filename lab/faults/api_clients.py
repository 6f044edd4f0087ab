"""Faults caused by misbehaving API clients. No process is touched."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from cli.errors import CliError, Inconclusive
from cli.io.client import Client
from lab.common.errors import LabError
from lab.deploy.leaders import leading_api
from lab.faults.interface import Fault
from protocol.api.attempts import Attempt
from protocol.client.io.api_client import PREFIX

READERS = 20


async def fetch_open_attempt(api: Client) -> Attempt:
    """Return the newest migration that is not decided yet. Raises LabError if there is none."""
    rows = await api.attempts()
    attempt = next((row for row in rows if row["decision"] == "open"), None)
    if attempt is None:
        raise LabError(
            "no migration is in progress: start one first, for example with hvlab migrate sql01"
        )
    return attempt


@dataclass
class Cancel(Fault):
    """Cancel a migration, by default the newest, from several `clients` at once."""

    clients: int = 1
    attempt: int = 0
    responses: list[str] = field(default_factory=list)

    async def apply(self) -> None:
        api = Client(await leading_api(self.lab))
        self.attempt = self.attempt or int((await fetch_open_attempt(api))["attempt"])
        await asyncio.gather(*(self._cancel(api) for _ in range(self.clients)))

    async def _cancel(self, api: Client) -> None:
        try:
            await api.post(f"/attempts/{self.attempt}/cancel")
        except CliError as refusal:
            self.responses.append(str(refusal))
        else:
            self.responses.append("accepted")

    async def verify(self) -> str:
        if "accepted" not in self.responses:
            raise Inconclusive(
                f"attempt {self.attempt} had already been decided: {self.responses[0]}"
            )
        return f"attempt {self.attempt} was cancelled; the responses were {self.responses}"


@dataclass
class StalledReaders(Fault):
    """Open `READERS` event streams and read none of them."""

    needs_holder = True

    writers: list[asyncio.StreamWriter] = field(default_factory=list, repr=False)

    async def apply(self) -> None:
        url = urlsplit(await leading_api(self.lab))
        request = f"GET {PREFIX}/events?after=0 HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode()
        for _ in range(READERS):
            # Use a tiny buffer, so that the stream backs up quickly.
            reader, writer = await asyncio.open_connection(url.hostname, url.port, limit=64)
            self.writers.append(writer)
            writer.write(request)
            if b" 200 " not in await reader.readline():
                raise LabError("the coordinator refused another event stream")
            writer.transport.pause_reading()  # type: ignore[attr-defined]

    async def verify(self) -> str:
        connected = sum(not writer.is_closing() for writer in self.writers)
        if connected < READERS:
            raise Inconclusive(f"only {connected} of {READERS} readers are still connected")
        return f"{connected} clients were connected without reading"

    async def close(self, *, heals: bool) -> None:
        for writer in self.writers:
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()
        if heals:
            await Client(await leading_api(self.lab)).get("/status")
