import asyncio

import pytest

from lab.containers import console_socket
from lab.containers.topology_check import refusal
from lab.deploy.applied import write_held_back
from protocol.io.unix_server import start_unix_server


@pytest.mark.parametrize("problems", [[], ["quorum: run hvlab quorum set"]])
async def test_verdict_is_given_once_the_console_is_ready(tmp_path, problems):
    write_held_back(tmp_path, ["what the console will still apply"])
    verdict = asyncio.create_task(refusal(tmp_path))
    await asyncio.sleep(0)  # it finds no console

    async def apply_changes(reader, writer):
        await reader.read(1)
        write_held_back(tmp_path, problems)
        writer.close()

    async with await start_unix_server(apply_changes, tmp_path / console_socket.NAME):
        message = await verdict

    assert (message or "").split("\n  ")[1:] == problems
