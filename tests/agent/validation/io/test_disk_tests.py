"""What validation tries on disks, against a real target: the rounds of the coordinator, carried out
by several nodes at once.
"""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from agent.storage.events import SeenDisk
from agent.storage.io.disk_loop import DiskLoop
from agent.storage.iscsi.io.connection import Portal, connected
from agent.storage.iscsi.io.single_session import disks_behind
from agent.storage.iscsi.io.targets import Account
from agent.storage.iscsi.login import Identity
from agent.validation.io.disk_tests import PATIENCE, TrialDisks
from coordinator.validation.trials import Part, outcome, rounds
from lab.bench.tgtd import TARGET
from protocol.disks import NO_EPOCH, NO_KEY, DiskContent, DiskId
from protocol.messages.validations import Deed, DiskLook, DiskSaid, Trial
from protocol.names import NodeName
from tests.agent.storage.io.ground import DISK_BYTES, own

NODES = tuple(map(NodeName, ("node1", "node2", "node3")))


class Machines:
    """Three nodes with a way to one disk, whose image is `image`."""

    def __init__(self, port: int, image: Path) -> None:
        self.image = image
        self.portal = Portal("127.0.0.1", port)
        self.thread = DiskLoop()
        self.thread.start()
        self.ways = {
            node: TrialDisks(
                self.thread, [self.portal], Account(f"iqn.2026-01.test:{node}", TARGET)
            )
            for node in NODES
        }

    async def disk(self) -> DiskId:
        """The only one, as a session of its own finds it."""

        async def found() -> list[str]:
            connection = await connected(
                self.portal, Identity("iqn.2026-01.test:test", TARGET, b"\x80test."), PATIENCE
            )
            names = [unit.naa async for _, unit in disks_behind(connection)]
            await connection.leave()
            return names

        (name,) = await self.thread.run(found())
        return DiskId(name)

    async def look(self, disk: DiskId) -> DiskLook:
        seen = SeenDisk(disk, DISK_BYTES, 512, "", 1, 1, DiskContent.BLANK, "", NO_EPOCH, NO_KEY, 0)
        (found,) = await self.ways[NODES[0]].look([seen])
        return found

    async def end(self) -> None:
        for way in self.ways.values():
            await self.thread.run(way.end())
        await self.thread.stop()


@pytest.fixture
def target(tmp_path: Path) -> Iterator[tuple[int, Path]]:
    with ExitStack() as opened:
        running = opened.enter_context(own(tmp_path, chap=False, digests=False))
        (image,) = (tmp_path / "san/luns").glob("*.img")
        yield running.ports[0], image


async def test_a_disk_that_obeys_passes_every_round_and_holds_what_it_held(
    target: tuple[int, Path],
) -> None:
    port, image = target
    with image.open("r+b") as opened:
        opened.write(b"precious" * 512)
    before = image.read_bytes()
    machines = Machines(port, image)
    disk = await machines.disk()

    for now in rounds(NODES):
        trials = now.trials([disk])
        tried = await asyncio.gather(
            *(machines.ways[node].carry_out(node, wanted) for node, wanted in trials.items())
        )
        done = list(outcome(now, [disk], dict(zip(trials, tried, strict=True))))
        assert all(one.is_right for one in done), [one for one in done if not one.is_right]
        if now.part is Part.CONTEST and now.moves[0].deed is Deed.RESERVE:
            assert [one.tried.said for one in done].count(DiskSaid.DONE) == 1

    found = await machines.look(disk)
    assert (found.keys, found.reason) == (0, "")
    assert found.serial
    await machines.end()
    assert image.read_bytes() == before


async def test_what_a_lost_validation_leaves_is_removed_by_the_next(
    target: tuple[int, Path],
) -> None:
    machines = Machines(*target)
    disk, one, two = await machines.disk(), *NODES[:2]
    for deed in (Deed.REGISTER, Deed.RESERVE):
        (tried,) = await machines.ways[two].carry_out(two, [Trial(disk, deed)])
        assert tried.said is DiskSaid.DONE

    assert (await machines.look(disk)).keys == 0, "a validation's own keys do not count"
    for deed in (Deed.CLEAN, Deed.REGISTER, Deed.RESERVE, Deed.LEAVE):
        (tried,) = await machines.ways[one].carry_out(one, [Trial(disk, deed)])
        assert (deed, tried.said) == (deed, DiskSaid.DONE), tried
    await machines.end()


async def test_a_target_that_is_not_there_is_a_reason_and_no_error(tmp_path: Path) -> None:
    nowhere = Machines(1, tmp_path)

    (tried,) = await nowhere.ways[NODES[0]].carry_out(
        NODES[0], [Trial(DiskId("6001"), Deed.REGISTER)]
    )

    assert tried.said is DiskSaid.FAILED
    assert "127.0.0.1:1" in tried.reason
    await nowhere.end()
