"""Armed faults on a lab without processes. The test stands at the breakpoints."""

import asyncio
import socket

import pytest

from cli.errors import Inconclusive, UsageError
from lab.faults.armed import armed
from lab.faults.triggers import Trigger
from lab.process.home import LabRecord
from protocol.io.breakpoints import FOLDER, report_hit
from protocol.io.unix_path import short_path

pytestmark = pytest.mark.live


@pytest.fixture
def record(tmp_path):
    folder = tmp_path / ("longer-than-a-socket-address" * 4)
    folder.mkdir()
    return LabRecord(
        name="lab",
        fabric="loopback",
        api="",
        state_dir=folder,
        boot_id="",
        nodes=(),
        coordinators=(),
    )


async def hit(record, point, **fields):
    folder = record.state_dir / FOLDER
    return await asyncio.to_thread(report_hit, folder, {"point": point, **fields}, 60)


async def test_only_the_selected_calls_fail(record):
    calls = [("Stop-VM", 7), ("Get-VM", 7), ("Stop-VM", 8), *[("Stop-VM", 7)] * 3]

    async with armed(record, "call-fails", trigger=Trigger("stop-vm", nth=2, line=7, times=2)):
        replies = [await hit(record, "call", cmdlet=name, line=line) for name, line in calls]

    assert [reply.get("hresult", 0) for reply in replies] == [0, 0, 0, 0x800706BA, 0x800706BA, 0]
    assert list((record.state_dir / FOLDER).iterdir()) == []


async def test_fault_is_inconclusive_until_it_has_fired_and_hit_its_victim(record):
    async with armed(record, "migration-fails", "SQL01", Trigger("Move-VM")) as fault:
        assert await hit(record, "S5", vm="sql01") == {}
        with pytest.raises(Inconclusive, match="never fired"):
            await fault.verify()

        await hit(record, "call", cmdlet="Move-VM", line=1)
        assert await hit(record, "S5", vm="web01") == {}
        with pytest.raises(Inconclusive, match="no live migration of SQL01"):
            await fault.verify()

        assert await hit(record, "S5", vm="sql01") == {"resets": True}
        assert "1 live migration" in await fault.verify()


async def test_fault_that_came_after_the_agent_went_on_is_inconclusive(record):
    async with armed(record, "migration-fails", trigger=Trigger("S5")) as fault:
        await hit(record, "S5", held_until_s=0)

        with pytest.raises(Inconclusive, match="had gone on"):
            await fault.verify()


async def test_socket_of_a_killed_listener_holds_nothing(record):
    path = record.state_dir / FOLDER / "boot.1"
    path.parent.mkdir()
    with socket.socket(socket.AF_UNIX) as listener, short_path(path) as address:
        listener.bind(address)

    assert await hit(record, "boot", node="node1") == {}


@pytest.mark.parametrize(
    ("name", "trigger", "parameters", "message"),
    [
        ("cancel", {"at": "S2"}, {}, "S3 to S14"),
        ("cancel", {"at": "S5", "line": 3}, {}, "apply to calls"),
        ("cancel", {"at": "S5", "times": 2}, {}, "--times"),
        ("cancel", {"at": "S5"}, {"network": "csv"}, "network"),
        ("kill", {"at": "S5"}, {}, "needs a target"),
        ("reply-lost", {"at": "S5"}, {}, "--at CMDLET"),
        ("call-fails", {"at": "Get-VM"}, {"error": "timout"}, "timeout"),
        ("migration-fails", {"at": "S11"}, {}, "S9 or earlier"),
    ],
)
async def test_fault_that_could_never_act_is_refused(record, name, trigger, parameters, message):
    with pytest.raises(UsageError, match=message):
        async with armed(record, name, trigger=Trigger(**trigger), parameters=parameters):
            pass
