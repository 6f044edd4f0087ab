"""Running clients when their leader freezes, and the status when etcd fails."""

import asyncio
import contextlib
import json
from subprocess import PIPE

import pytest

from lab.common.polling import until
from protocol.event_ids import EventId
from tests.live.cli import Cli
from tests.support.needs import needs_program
from tests.support.pwsh import needs_pwsh

pytestmark = needs_program("etcd", "etcd-server")

TOPOLOGY = """\
name: several
coordinators: 3
store: etcd
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {}}
vms: {web01: {memory: 4MiB}}
"""
SCRIPT = """
$ErrorActionPreference = 'Stop'
(Get-ClusterGroup web01).State.ToString()
while ((Get-ClusterGroup web01).State -ne 'Offline') { Start-Sleep -Milliseconds 100 }
(Start-ClusterGroup web01).State.ToString()
"""
WITHIN_S = 50
"""Less than the timeouts of a request and of a stream, which would end the wait too."""


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    with Cli(tmp_path_factory.mktemp("several"), TOPOLOGY).running() as cli:
        yield cli


@contextlib.asynccontextmanager
async def output_of(cli, *args):
    process = await asyncio.create_subprocess_exec(*cli.argv(*args), env=cli.env, stdout=PIPE)
    try:
        yield process.stdout
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()


async def first_row(output, holds):
    async for line in output:
        if holds(row := json.loads(line)):
            return row
    raise AssertionError("the command has ended")


async def run(cli, *args):
    return await asyncio.to_thread(cli.data, *args, apart=True)


@needs_pwsh
async def test_commands_and_a_script_follow_the_takeover_from_a_frozen_leader(cli):
    async with (
        output_of(cli, "events", "--follow", "--json") as events,
        output_of(cli, "status", "--watch", "--json") as statuses,
        output_of(cli, "shell", "-Command", SCRIPT) as script,
    ):
        before = json.loads(await statuses.readline())
        assert await events.readline()
        assert await script.readline() == b"Online\n"

        await run(cli, "fault", "pause", before["leader"])

        async with asyncio.timeout(WITHIN_S):
            await run(cli, "vm", "stop", "web01", "--no-wait")
            assert await script.read() == b"Online\n"
            await first_row(statuses, lambda row: row["leader"] not in (None, before["leader"]))
            lost = await first_row(events, lambda row: row["id"] == EventId.CONTROL_PLANE_PART_LOST)
        assert before["leader"] in lost["text"]
    await run(cli, "fault", "unpause", before["leader"])


async def test_without_etcds_majority_the_status_names_it_and_vouches_for_nothing(cli):
    async def names_etcd():
        status = await run(cli, "status")
        return status if "no answer from e2, e3" in status["waiting"] else None

    await run(cli, "fault", "kill", "e2")
    await run(cli, "fault", "pause", "e3")

    status = await until("the status does not name etcd", names_etcd, WITHIN_S)
    assert status["leader"] is None
    assert status["etcd_members"][0]["state"] == "NoLeader"
    assert not status["quorum"]["known"]
    assert {status[part][0]["state"] for part in ("nodes", "networks", "groups")} == {"Unknown"}
    _, shown, _ = await asyncio.to_thread(cli.run, "status")
    assert "quorum is UNKNOWN" in shown
