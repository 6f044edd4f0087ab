"""The API as one page may use it."""

from http import HTTPStatus
from typing import Any

from cli.errors import RequestRefused
from cli.session import Reads
from console.model.refusals import ChangeRefused
from console.model.scripts.lines import Request
from console.server import preview
from console.server.feed import Feed


class Api(Reads):
    """Sends requests to the feed's cluster. For a read-only login, only GET requests."""

    def __init__(self, feed: Feed, *, read_only: bool) -> None:
        self._feed, self._read_only = feed, read_only

    async def get(self, path: str, **query: Any) -> Any:
        return await self._feed.client().get(path, **query)

    async def post(self, path: str, body: dict[str, Any] | None = None) -> Any:
        return await self.send("POST", path, body)

    async def put(self, path: str, body: dict[str, Any]) -> Any:
        return await self.send("PUT", path, body)

    async def patch(self, path: str, body: dict[str, Any]) -> Any:
        return await self.send("PATCH", path, body)

    async def delete(self, path: str) -> Any:
        return await self.send("DELETE", path)

    async def send(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        """Send a request that changes something. Raises CliError."""
        request = Request(method, path, body or {})
        preview.intercept(request)
        if self._read_only:
            message = "You logged in with the read-only token: use the full token to make changes."
            raise RequestRefused(HTTPStatus.FORBIDDEN, "read-only-token", message, {})
        client = self._feed.client()
        try:
            match method:
                case "POST":
                    return await client.post(path, body)
                case "PUT":
                    return await client.put(path, body or {})
                case "PATCH":
                    return await client.patch(path, body or {})
                case "DELETE":
                    return await client.delete(path)
            raise ValueError(f"unsupported method {method}")
        except RequestRefused as refusal:
            raise ChangeRefused(refusal, request) from None
        finally:
            self._feed.fetch_soon()

    async def dry_run(self, request: Request) -> None:
        """Raise the refusal that a request would get now. Its route must take `dry_run`."""
        try:
            await self.send(request.method, f"{request.path}?dry_run=true", request.body)
        except RequestRefused as refusal:
            # A cluster that is not running cannot tell, but may still change an installation.
            if refusal.status != HTTPStatus.SERVICE_UNAVAILABLE:
                raise
