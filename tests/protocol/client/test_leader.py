"""The API client while the leader changes, against coordinators on the virtual clock."""

import asyncio

import pytest

from cli.io.client import Client
from protocol.client.errors import Inconclusive, RequestRefused, Unreachable
from protocol.client.io.api_client import ApiClient
from tests.support.virtual_time import advance

TAKEOVER_S = 5.0
LOSSES = ["killed", "frozen", "off", "cut off"]


def now():
    return asyncio.get_running_loop().time()


class Coordinators:
    """A transport. c1 leads until it is lost, and c3 takes over after TAKEOVER_S."""

    def __init__(self):
        self.loss = None
        self.lost_at = None
        self.loss_at_write = None
        self.delay_s = 0
        self.writes = []

    def lose(self, loss):
        self.loss = loss
        self.lost_at = now()

    def leader_known_to(self, url):
        if self.loss is None:
            return "c1"
        if url == "c1":
            return None
        passed_s = now() - self.lost_at
        return "c1" if passed_s < 3 else None if passed_s < TAKEOVER_S else "c3"

    async def find_token(self, url, error):
        return False

    async def request(self, url, method, path, params, body, on_connected=lambda: None):
        if method != "GET" and self.loss_at_write and not self.loss:
            self.lose(self.loss_at_write)
        loss = self.loss if url == "c1" else None
        if loss in ("killed", "off"):
            await advance(15 if loss == "off" else 0)
            raise Unreachable("cannot connect")
        on_connected()
        leader = self.leader_known_to(url)
        if method != "GET" and (leader == url or loss == "frozen"):
            self.writes.append(url)
        await advance(75 if loss == "frozen" else self.delay_s if url == "c1" else 0)
        if method != "GET" and leader != url:
            raise RequestRefused(*((421, "not-leader") if leader else (503, "no-leader")), "", {})
        return {"from": url, "leader": leader, "leader_api": None if leader == url else leader}


async def connected():
    coordinators = Coordinators()
    client = ApiClient("c2,c1,c3", coordinators)
    assert (await client.get("/vms"))["from"] == "c1"
    return coordinators, client


@pytest.mark.parametrize("loss", LOSSES)
async def test_reads_reach_the_next_leader_without_an_error(loss):
    coordinators, client = await connected()
    coordinators.lose(loss)

    while True:
        answer = await client.get("/vms")
        assert now() - coordinators.lost_at < TAKEOVER_S + 3
        if answer["from"] == answer["leader"]:
            break
        await advance(0.1)

    assert answer["from"] == "c3"


@pytest.mark.parametrize("loss", LOSSES)
async def test_a_write_after_the_loss_waits_for_the_next_leader(loss):
    coordinators, client = await connected()
    coordinators.lose(loss)

    await client.post("/vms")

    assert coordinators.writes == ["c3"]


async def test_a_write_that_could_not_connect_goes_to_the_next_leader():
    coordinators, client = await connected()
    coordinators.loss_at_write = "off"

    await client.post("/vms")

    assert coordinators.writes == ["c3"]


async def test_a_write_that_reached_the_lost_leader_is_not_repeated():
    coordinators, client = await connected()
    coordinators.loss_at_write = "frozen"

    with pytest.raises(Inconclusive):
        await client.post("/vms")

    assert coordinators.writes == ["c1"]
    assert now() - coordinators.lost_at < TAKEOVER_S + 3


async def test_a_leader_that_is_only_slow_is_kept():
    coordinators, client = await connected()
    coordinators.delay_s = 20

    assert (await client.get("/vms"))["from"] == "c1"
    assert (await client.get("/vms"))["from"] == "c1"
    await client.post("/vms")
    assert coordinators.writes == ["c1"]


async def test_coordinator_that_dies_during_a_request_is_reported_in_plain_words():
    async def close_after_request(reader, writer):
        if (await reader.readuntil(b"\r\n\r\n")).startswith(b"GET"):
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(close_after_request, "127.0.0.1", 0) as server:
        client = Client(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")

        with pytest.raises(Inconclusive, match="closed without a response"):
            await client.post("/vms/a/start")
