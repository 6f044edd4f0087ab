"""The simulated SCSI target: write durability, crashes, reservations and path faults."""

from collections.abc import Callable

import pytest

from lab.verify.simulation.storage.san import BLOCK_BYTES, ZEROS, Session, SimSan
from lab.verify.simulation.world import World
from protocol.disks import DiskId
from protocol.scsi.commands import (
    Command,
    PersistentReserveOut,
    Read,
    SynchronizeCache,
    TestUnitReady,
    Write,
)
from protocol.scsi.persistent import Kind, OutAction, OutParameters
from protocol.scsi.status import Status
from san.nexus import Nexus
from san.results import CommandResult

DISK = DiskId("6" + "0" * 31)
A, B = Nexus("iqn.2026-01.hvlab:a"), Nexus("iqn.2026-01.hvlab:b")
NODES = {A: "a", B: "b"}


def block(letter: str) -> bytes:
    return letter.encode() * BLOCK_BYTES


class Bench:
    def __init__(self, seed: int = 1) -> None:
        self.world = World(seed)
        self.san = SimSan(self.world, (DISK,), 1 << 16)
        self.sessions: dict[Nexus, Session] = {}
        self.ended: list[str] = []
        self.log_in()

    def log_in(self) -> None:
        for nexus in NODES:
            assert self.open(nexus)
            self.do(nexus, TestUnitReady())  # it hears that the unit was switched on

    def open(self, nexus: Nexus, portal: int = 0) -> bool:
        session = self.sessions[nexus] = Session(NODES[nexus], portal, nexus, self.ended.append)
        results: list[bool] = []
        self.san.log_in(session, results.append)
        self.world.run_while(lambda: not results, self.world.now + 5.0, 0.001)
        return results[0]

    def send(
        self, nexus: Nexus, command: Command, data: bytes = b""
    ) -> Callable[[], list[CommandResult]]:
        replies: list[CommandResult] = []
        self.san.send(self.sessions[nexus], DISK, command, data, replies.append, "stamp")
        return lambda: replies

    def do(self, nexus: Nexus, command: Command, data: bytes = b"") -> CommandResult | None:
        replies = self.send(nexus, command, data)
        self.world.run(self.world.now + 20.0)
        assert len(replies()) == 1
        return replies()[0]

    def reserve(
        self, nexus: Nexus, action: OutAction, key: int, other: int = 0
    ) -> CommandResult | None:
        command = PersistentReserveOut(action, Kind.WRITE_REGISTRANTS)
        return self.do(nexus, command, OutParameters(key, other).write())

    def read(self, lba: int) -> bytes:
        answer = self.do(A, Read(lba, 1))
        assert answer is not None
        return answer.data


def test_only_flushed_or_fua_writes_are_sure_to_survive_a_crash() -> None:
    kept = set()
    for seed in range(12):
        bench = Bench(seed)
        bench.do(A, Write(1, 1, fua=True), block("x"))
        bench.do(A, Write(2, 1), block("y"))
        bench.do(A, SynchronizeCache())
        bench.do(A, Write(3, 1), block("z"))
        bench.san.crash()
        bench.san.restart()
        bench.log_in()
        assert bench.read(1) == block("x")
        assert bench.read(2) == block("y")
        kept.add(bench.read(3))
    assert kept == {block("z"), ZEROS}


def test_a_write_that_is_under_way_when_the_target_crashes_may_be_torn() -> None:
    shapes = set()
    for seed in range(40):
        bench = Bench(seed)
        replies = bench.send(A, Write(1, 3, fua=True), block("x") * 3)
        bench.world.run(bench.world.now + 0.0012)
        bench.san.crash()
        bench.world.run(bench.world.now + 1.0)
        if replies():
            continue
        bench.san.restart()
        bench.log_in()
        shapes.add(tuple(bench.read(lba) == block("x") for lba in (1, 2, 3)))
    assert (False, False, False) in shapes
    assert any(len(set(shape)) == 2 for shape in shapes)


def test_reservations_survive_a_crash_and_block_the_preempted_initiator() -> None:
    bench = Bench()
    for nexus, key in ((A, 1), (B, 2)):
        bench.reserve(nexus, OutAction.REGISTER_AND_IGNORE, 0, key)
    bench.reserve(A, OutAction.RESERVE, 1)
    bench.reserve(A, OutAction.PREEMPT_AND_ABORT, 1, 2)
    bench.san.crash()
    bench.san.restart()
    bench.log_in()

    refused = bench.do(B, Write(1, 1, fua=True), block("b"))
    taken = bench.do(A, Write(1, 1, fua=True), block("a"))

    assert refused is not None
    assert refused.status is Status.RESERVATION_CONFLICT
    assert taken is not None
    assert taken.status is Status.GOOD
    assert bench.read(1) == block("a")


def test_preempt_and_abort_completes_after_the_victims_in_flight_writes() -> None:
    took = [_preempted_while_it_writes(seed) for seed in range(30)]

    assert any(took), "in some a write had begun, and ended before the answer"


def _preempted_while_it_writes(seed: int) -> int:
    """Return how many of the preempted writes landed; none may follow the response."""
    bench, writes, answered = Bench(seed), list[float](), list[float]()
    for nexus, key in ((A, 1), (B, 2)):
        bench.reserve(nexus, OutAction.REGISTER_AND_IGNORE, 0, key)
    bench.reserve(A, OutAction.RESERVE, 1)
    bench.san.is_slow = True
    bench.san.on_accepted = lambda _: writes.append(bench.world.now)
    bench.send(B, Write(1, 1, fua=True), block("b"))
    bench.world.run(bench.world.now + 0.01)
    command = PersistentReserveOut(OutAction.PREEMPT_AND_ABORT, Kind.WRITE_REGISTRANTS)
    data = OutParameters(1, 2).write()
    bench.san.send(
        bench.sessions[A], DISK, command, data, lambda _: answered.append(bench.world.now)
    )
    bench.world.run(bench.world.now + 20.0)
    assert answered
    assert all(at <= answered[0] for at in writes)
    return len(writes)


def test_cut_path_ends_its_session_and_refuses_logins_until_healed() -> None:
    bench = Bench()
    replies = bench.send(A, Write(1, 1, fua=True), block("x"))
    bench.san.cut(("a", 0))
    bench.world.run(bench.world.now + 1.0)
    assert (replies(), len(bench.ended)) == ([], 1)
    assert not bench.open(A, portal=0)
    assert bench.open(A, portal=1)
    assert bench.do(B, TestUnitReady()) is not None

    bench.san.heal(("a", 0))
    assert bench.open(A, portal=0)


@pytest.mark.parametrize(("is_reinstated", "expected"), [(False, block("x")), (True, ZEROS)])
def test_stalled_write_arrives_late_unless_its_session_was_reinstated(is_reinstated, expected):
    bench = Bench()
    bench.san.stall(("a", 0))
    bench.send(A, Write(1, 1, fua=True), block("x"))
    bench.world.run(bench.world.now + 6.0)
    assert len(bench.ended) == 1
    if is_reinstated:
        assert bench.open(A, portal=1)

    bench.san.resume(("a", 0))
    bench.world.run(bench.world.now + 1.0)

    assert bench.san.media[0].read(1) == expected


def test_frozen_target_answers_after_a_short_pause_and_loses_its_sessions_in_a_long_one() -> None:
    bench = Bench()
    bench.san.freeze()
    replies = bench.send(A, TestUnitReady())
    bench.world.run(bench.world.now + 2.0)
    assert replies() == []
    bench.san.thaw()
    bench.world.run(bench.world.now + 6.0)
    assert (len(replies()), bench.ended) == (1, [])
    bench.san.freeze()
    bench.world.run(bench.world.now + 6.0)
    assert len(bench.ended) == 2
