"""Token files, and the API as a user other than the owner sees it through each client."""

import contextlib
import os
import re

import aiohttp
import pytest

from cli.errors import RequestRefused, UsageError
from cli.io.client import Client
from coordinator.access import Tokens
from coordinator.io.api.auth import Authenticator, load_tokens
from coordinator.io.api.error_schema import Error
from coordinator.io.api.openapi import document
from coordinator.io.api.route import Reply, Route
from coordinator.io.api.server import application
from coordinator.io.program import serve_http
from hvlab.errors import Refused
from hvlab.io.api import Api
from lab.containers import compose_file
from lab.deploy.tokens import token_options, token_path
from lab.topology.topology import parse_topology
from protocol.io.peer_owner import PeerOwners
from tests.coordinator.io.scripted import coordinator

HOST = "127.0.0.1"


async def answer(call):
    return Reply(200, {"done": True})


ROUTES = [Route(method, "/thing", method, "", Error, answer) for method in ("GET", "POST")]


@contextlib.asynccontextmanager
async def api_of_another_user():
    async with coordinator() as bench:
        with contextlib.closing(PeerOwners.open(HOST)) as peers:
            authenticator = Authenticator(Tokens("full", "read"), os.geteuid() + 1, peers)
            app = application(ROUTES, bench.feed, authenticator=authenticator)
            close, url = await serve_http(app, HOST, 0)
            try:
                yield url
            finally:
                await close()


async def test_every_path_needs_a_token():
    paths = ("/api/v1/thing", "/api/v1/clusters/C2/thing", "/api/v1/events", "/metrics", "/none")
    async with api_of_another_user() as url, aiohttp.ClientSession() as http:
        for path in paths:
            async with http.get(url + path) as response:
                assert response.status == 401
                assert response.headers["WWW-Authenticate"].startswith("Bearer")
                assert (await response.json())["error"]["code"] == "token-required"


@pytest.mark.parametrize("connect", [Client, lambda url: Api([url])], ids=["cli", "package"])
async def test_clients_send_the_token_of_the_environment(connect, monkeypatch):
    async with api_of_another_user() as url:
        client = connect(url)

        async def refusal(token):
            monkeypatch.setenv("HVLAB_TOKEN", token)
            with pytest.raises((RequestRefused, UsageError, Refused)) as caught:
                await client.post("/thing", {})
            return caught.value

        assert (await refusal("")).code == "token-required"
        assert (await refusal("other")).code == "invalid-token"
        malformed = str(await refusal("top\nsecret"))
        assert "HVLAB_TOKEN" in malformed
        assert "secret" not in malformed
        assert (await refusal("read")).code == "read-only-token"
        assert await client.get("/thing") == {"done": True}
        monkeypatch.setenv("HVLAB_TOKEN", " full\r\n")
        assert await client.post("/thing", {}) == {"done": True}


async def test_event_stream_of_the_cli_sends_the_token(monkeypatch):
    monkeypatch.setenv("HVLAB_TOKEN", "other")
    async with api_of_another_user() as url:
        with pytest.raises(RequestRefused) as caught:
            await anext(Client(url).events(0))

    assert caught.value.code == "invalid-token"


@pytest.mark.parametrize("connect", [Client, lambda url: Api([url])], ids=["cli", "package"])
async def test_clients_read_a_token_file_unless_a_token_is_set(connect, tmp_path, monkeypatch):
    (tmp_path / "token").write_text("full\n")
    monkeypatch.setenv("HVLAB_TOKEN_FILE", str(tmp_path / "token"))
    async with api_of_another_user() as url:
        monkeypatch.setenv("HVLAB_TOKEN", "")
        assert await connect(url).post("/thing", {}) == {"done": True}

        monkeypatch.setenv("HVLAB_TOKEN", "read")
        with pytest.raises((RequestRefused, Refused), match="read-only"):
            await connect(url).post("/thing", {})

        monkeypatch.delenv("HVLAB_TOKEN")
        (tmp_path / "token").unlink()
        with pytest.raises((UsageError, Refused), match="HVLAB_TOKEN_FILE"):
            await connect(url).get("/thing")


def install_docker(folder, monkeypatch, published, token):
    """Stand in for the docker command, with one container that publishes a port."""
    script = f"""#!/bin/sh
    case $1 in
    ps) echo 'c1 {published}->8480/tcp';;
    exec) echo {token};;
    esac
    """
    (folder / "docker").write_text(script)
    (folder / "docker").chmod(0o700)
    monkeypatch.setenv("PATH", str(folder))


@pytest.mark.parametrize("given", ["", "of-another-lab"])
@pytest.mark.parametrize("connect", [Client, lambda url: Api([url])], ids=["cli", "package"])
async def test_clients_find_the_token_of_a_compose_lab(connect, given, tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_TOKEN", given)
    async with api_of_another_user() as url:
        install_docker(tmp_path, monkeypatch, url.removeprefix("http://"), "full")

        assert await connect(url).post("/thing", {}) == {"done": True}


async def test_token_of_a_compose_lab_goes_to_no_other_port(tmp_path, monkeypatch):
    monkeypatch.delenv("HVLAB_TOKEN", raising=False)
    install_docker(tmp_path, monkeypatch, f"{HOST}:1", "full")
    async with api_of_another_user() as url:
        with pytest.raises(RequestRefused) as caught:
            await Client(url).get("/thing")

    assert caught.value.code == "token-required"


async def test_refused_token_of_a_compose_lab_is_tried_only_once(tmp_path, monkeypatch):
    async with api_of_another_user() as url:
        install_docker(tmp_path, monkeypatch, url.removeprefix("http://"), "stale")
        with pytest.raises(RequestRefused) as caught:
            await Client(url).get("/thing")

    assert caught.value.code == "invalid-token"


def test_openapi_describes_the_token():
    described = document(ROUTES)

    assert described["components"]["securitySchemes"]["bearerToken"]["scheme"] == "bearer"
    assert {"bearerToken": []} in described["security"]
    assert "401" in described["paths"]["/api/v1/thing"]["get"]["responses"]


def test_lab_creates_missing_token_files_and_keeps_the_others(tmp_path):
    full, read_only = (token_path(tmp_path, read_only=flag) for flag in (False, True))
    options = token_options(tmp_path)
    first = load_tokens(full, read_only, {"HVLAB_TOKEN": "ignored"})
    read_only.unlink()

    assert token_options(tmp_path) == options
    second = load_tokens(full, read_only, {})
    assert first.full == second.full
    assert first.read_only != second.read_only
    assert re.fullmatch("[0-9a-f]{64}", first.full)
    assert [path.stat().st_mode & 0o777 for path in tmp_path.iterdir()] == [0o600, 0o600]


def test_token_comes_from_environment_without_token_file():
    assert load_tokens(None, None, {}) == Tokens()
    assert load_tokens(None, None, {"HVLAB_TOKEN": ""}) == Tokens()
    assert load_tokens(None, None, {"HVLAB_TOKEN": "a"}) == Tokens(full="a")


@pytest.mark.parametrize(
    ("text", "mode", "problem"),
    [
        ("secret", 0o644, "chmod 600"),
        ("\n", 0o600, "is empty"),
        ("top secret", 0o600, "without spaces"),
        ("secret", 0o600, "are the same"),
    ],
)
def test_unusable_token_file_is_refused(tmp_path, text, mode, problem):
    path = tmp_path / "token"
    path.write_text(text)
    path.chmod(mode)

    with pytest.raises(ValueError, match=problem) as caught:
        load_tokens(path, path, {})

    assert "secret" not in str(caught.value).replace(str(path), "")


def test_compose_coordinator_creates_a_token_unless_the_environment_has_one():
    topology = parse_topology("name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {n1: }")

    service = compose_file.document(topology)["services"]["coordinator"]

    assert service["environment"] == {
        "HVLAB_TOKEN": "${HVLAB_TOKEN:-}",
        "HVLAB_TOKEN_FILE": "/var/lib/hvlab/secret/api-token",
    }
    assert "--create-secret" in service["command"]
    assert "--token-file" not in service["command"]
