import asyncio

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cli.io.client import Client
from coordinator.io.api.server import report_not_applied
from lab.containers import console_socket
from lab.containers.bootstrap import publish_not_applied
from lab.containers.topology_check import refusal, until_console_has_applied
from lab.deploy.applied import write_held_back
from lab.deploy.shared_folder import NOT_APPLIED_MARKER
from protocol.client.io.http import ON_NOT_APPLIED
from protocol.io.unix_server import start_unix_server


@pytest.mark.parametrize("problems", [[], ["quorum: run hvlab quorum set"]])
async def test_verdict_is_given_once_the_console_is_ready(tmp_path, problems):
    write_held_back(tmp_path, ["what the console will still apply"])
    applied = asyncio.create_task(until_console_has_applied(tmp_path))
    await asyncio.sleep(0)  # it finds no console
    assert not applied.done()
    write_held_back(tmp_path, problems)

    async def report_ready(reader, writer):
        await reader.read(1)
        writer.close()

    async with await start_unix_server(report_ready, tmp_path / console_socket.NAME):
        await applied
        message = await refusal(tmp_path)

    assert (message or "").split("\n  ")[1:] == problems


async def test_client_is_told_for_as_long_as_the_lab_lacks_a_change(tmp_path):
    async def answer(_request):
        return web.json_response([])

    app = web.Application()
    app.router.add_get("/api/v1/vms", answer)
    report_not_applied(app, tmp_path / NOT_APPLIED_MARKER)
    told = []
    ON_NOT_APPLIED.set(lambda: told.append(problems))

    async with TestServer(app) as server:
        for problems in ([], ["quorum: run hvlab quorum set"], []):
            write_held_back(tmp_path, problems)
            publish_not_applied(tmp_path)
            await Client(str(server.make_url(""))).vms()

    assert told == [["quorum: run hvlab quorum set"]]
