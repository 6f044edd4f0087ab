"""Validation's disk tests, run by several nodes at once against a real target."""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from agent.storage.events import SeenDisk
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.iscsi.io.connection import Portal, connect
from agent.storage.iscsi.io.single_session import discover_disks
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity
from agent.validation.io.disk_tests import SESSION_TIMEOUTS, DiskTester
from coordinator.validation.disk_tests import Phase, round_results, rounds
from protocol.disks import NO_EPOCH, NO_KEY, DiskContent, DiskId
from protocol.messages.validations import DiskInventory, DiskTest, DiskTestOp, DiskTestOutcome
from protocol.names import NodeName
from tests.agent.storage.io.iscsi_targets import DISK_BYTES, own
from tests.support.tgtd import TARGET

NODES = tuple(map(NodeName, ("node1", "node2", "node3")))


class Machines:
    """Three nodes connected to one disk that is backed by `image`."""

    def __init__(self, port: int, image: Path) -> None:
        self.image = image
        self.portal = Portal("127.0.0.1", port)
        self.thread = DiskLoop()
        self.thread.start()
        self.ways = {
            node: DiskTester(
                self.thread, [self.portal], Account(f"iqn.2026-01.test:{node}", TARGET)
            )
            for node in NODES
        }

    async def disk(self) -> DiskId:
        """Discover the only disk through a separate session."""

        async def discover() -> list[str]:
            connection = await connect(
                self.portal,
                Identity("iqn.2026-01.test:test", TARGET, b"\x80test."),
                SESSION_TIMEOUTS,
            )
            names = [unit.naa async for _, unit in discover_disks(connection)]
            await connection.logout()
            return names

        (name,) = await self.thread.run(discover())
        return DiskId(name)

    async def look(self, disk: DiskId) -> DiskInventory:
        seen = SeenDisk(disk, DISK_BYTES, 512, "", 1, 1, DiskContent.BLANK, "", NO_EPOCH, NO_KEY, 0)
        (inspection,) = await self.ways[NODES[0]].inspect([seen])
        return inspection

    async def end(self) -> None:
        for way in self.ways.values():
            await self.thread.run(way.close())
        await self.thread.stop()


@pytest.fixture
def target(tmp_path: Path) -> Iterator[tuple[int, Path]]:
    with ExitStack() as opened:
        running = opened.enter_context(own(tmp_path, chap=False, digests=False))
        (image,) = (tmp_path / "san/luns").glob("*.img")
        yield running.ports[0], image


async def test_conforming_disk_passes_every_round_and_keeps_its_content(
    target: tuple[int, Path],
) -> None:
    port, image = target
    with image.open("r+b") as opened:
        opened.write(b"precious" * 512)
    before = image.read_bytes()
    machines = Machines(port, image)
    disk = await machines.disk()

    for now in rounds(NODES):
        trials = now.tests_by_node([disk])
        tried = await asyncio.gather(
            *(machines.ways[node].run_tests(node, wanted) for node, wanted in trials.items())
        )
        done = list(round_results(now, [disk], dict(zip(trials, tried, strict=True))))
        assert all(outcome.is_expected for outcome in done), [
            outcome for outcome in done if not outcome.is_expected
        ]
        if now.phase is Phase.CONTEST and now.operations[0].kind is DiskTestOp.RESERVE:
            assert [outcome.test_result.outcome for outcome in done].count(
                DiskTestOutcome.DONE
            ) == 1

    inspection = await machines.look(disk)
    assert (inspection.keys, inspection.reason) == (0, "")
    assert inspection.serial
    await machines.end()
    assert image.read_bytes() == before


async def test_inventory_has_what_was_written_after_the_node_found_the_disk(target) -> None:
    machines = Machines(*target)
    disk = await machines.disk()
    contents = [(await machines.look(disk)).content]

    for offset, data in ((DISK_BYTES - 8, b"precious"), (0, b"HVLABWTN")):
        with machines.image.open("r+b") as image:
            image.seek(offset)
            image.write(data)
        contents.append((await machines.look(disk)).content)
    await machines.end()

    assert contents == [DiskContent.BLANK, DiskContent.FOREIGN, DiskContent.WITNESS]


async def test_leftover_keys_of_aborted_validation_are_cleaned_by_next(
    target: tuple[int, Path],
) -> None:
    machines = Machines(*target)
    disk, first, second = await machines.disk(), *NODES[:2]
    for operation in (DiskTestOp.REGISTER, DiskTestOp.RESERVE):
        (tried,) = await machines.ways[second].run_tests(second, [DiskTest(disk, operation)])
        assert tried.outcome is DiskTestOutcome.DONE

    assert (await machines.look(disk)).keys == 0, "a validation's own keys do not count"
    for operation in (DiskTestOp.CLEAN, DiskTestOp.REGISTER, DiskTestOp.RESERVE, DiskTestOp.LEAVE):
        (tried,) = await machines.ways[first].run_tests(first, [DiskTest(disk, operation)])
        assert (operation, tried.outcome) == (operation, DiskTestOutcome.DONE), tried
    await machines.end()


async def test_unreachable_target_is_reported_as_failed_test(tmp_path: Path) -> None:
    nowhere = Machines(1, tmp_path)

    (tried,) = await nowhere.ways[NODES[0]].run_tests(
        NODES[0], [DiskTest(DiskId("6001"), DiskTestOp.REGISTER)]
    )

    assert tried.outcome is DiskTestOutcome.FAILED
    assert "127.0.0.1:1" in tried.reason
    await nowhere.end()
