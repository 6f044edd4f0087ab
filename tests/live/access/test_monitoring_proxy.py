"""Who gets through the proxy in front of a Compose lab's Prometheus and Grafana."""

import contextlib
from functools import partial

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from console.model.access import Access
from coordinator.access import Tokens
from lab.console_host.launch import load_tokens
from lab.console_host.monitoring_proxy import MonitoringProxy

QUERY = "/api/v1/query?query=up%7Bjob%3D%22a%2Bb%22%7D"


async def echo(request):
    seen = {
        "target": request.raw_path,
        "body": await request.text(),
        "authorization": request.headers.get("Authorization"),
        "cookie": request.headers.get("Cookie"),
    }
    return web.json_response(seen, headers={"Access-Control-Allow-Origin": "*"})


@contextlib.asynccontextmanager
async def serving(folder):
    """Yield an HTTP client, and the servers: the backend, and the proxy for users and scrapes."""
    async with aiohttp.ClientSession() as http, RawTestServer(echo) as backend:
        proxy = MonitoringProxy(http, Tokens("full", "read"), folder / "console-token")
        async with (
            RawTestServer(partial(proxy.serve_user, backend.port)) as users,
            RawTestServer(proxy.serve_scrape) as scrapes,
        ):
            yield http, backend, users, scrapes


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({}, 401),
        ({"Authorization": "Bearer wrong"}, 401),
        ({"Cookie": "hvlab-console=wrong"}, 401),
        ({"Authorization": "Bearer read"}, 200),
        ({"Authorization": "Bearer full"}, 200),
        ({"Authorization": "Bearer full", "Origin": "http://page.invalid"}, 403),
        ({"Authorization": "Bearer full", "Host": "page.invalid"}, 403),
    ],
)
async def test_request_needs_a_token_and_no_foreign_sender(headers, status, tmp_path):
    load_tokens(None, tmp_path / "console-token")
    async with (
        serving(tmp_path) as (http, _, users, _),
        http.get(users.make_url("/"), headers=headers) as response,
    ):
        assert response.status == status


async def test_login_of_the_console_admits_a_browser_and_is_not_passed_on(tmp_path):
    cookie = load_tokens(None, tmp_path / "console-token").cookie(Access.READ_ONLY)
    headers = {"Cookie": f"other=1; hvlab-console={cookie}"}
    async with (
        serving(tmp_path) as (http, _, users, _),
        http.post(users.make_url(QUERY), headers=headers, data="a=b") as response,
    ):
        seen = await response.json()

    assert seen["target"] == response.url.raw_path_qs
    assert seen["body"] == "a=b"
    assert seen["cookie"] is None
    assert "Access-Control-Allow-Origin" not in response.headers


async def test_scrape_gets_the_read_only_token(tmp_path):
    async with (
        serving(tmp_path) as (http, backend, _, scrapes),
        http.get(backend.make_url("/metrics"), proxy=scrapes.make_url("")) as response,
    ):
        seen = await response.json()

    assert seen["target"] == "/metrics"
    assert seen["authorization"] == "Bearer read"
