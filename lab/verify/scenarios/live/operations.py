"""Operator commands, sent to a live cluster through its HTTP API."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from cli.io.client import Client
from coordinator.requests import Request
from coordinator.resources.control import SwitchResource
from lab.verify.scenarios.requests import http_call


async def send_request(api: Client, tokens: Sequence[str], request: Request) -> Any:
    """Send the request that was built for a command, and return the response body."""
    if isinstance(request, SwitchResource):  # a volume's resource is named after its disk
        request = replace(request, resource=(await api.get(f"/volumes/{request.resource}"))["disk"])
    method, path, body = http_call(tokens, request)
    send = getattr(api, method.lower())
    return await (send(path) if body is None else send(path, body))
