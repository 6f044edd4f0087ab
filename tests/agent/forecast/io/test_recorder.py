"""Recording a real guest's writes with the dirty tracker that migrations use."""

import asyncio

import pytest

from agent.actions import SendRound
from agent.events import Connected, QueryAnswered, ReserveDone, RoundSent
from agent.forecast.io.recorder import RECORDINGS_MAX, Recorder
from agent.vm.io.instance import VmInstance
from lab.common.polling import until
from protocol.messages import ReadRecording, RecordWrites
from protocol.names import ClusterId, Epoch, Fill, Incarnation, Term, Workload
from protocol.traces.recording import read_recording
from tests.agent.io.machine import (
    VM,
    A,
    E,
    connect_order,
    machines,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.mutants import instead
from tests.support.agent.forecast_sampler import WRITER, order, sampled

HEAD = ClusterId("c"), Term(1), Incarnation("a"), 7


class Client:
    def __init__(self, machine, in_blackout=lambda: False, **options):
        self.replies, self.text, self.name = asyncio.Queue[QueryAnswered](), b"", ""
        self.recorder = Recorder(
            machine.vms, self.replies.put_nowait, machine.spawn, in_blackout, **options
        )

    async def ask(self, message):
        self.recorder.execute(message)
        return (await self.replies.get()).answer

    async def start(self, duration_s=600.0):
        reply = await self.ask(RecordWrites(*HEAD, VM, Epoch(E), 0.01, duration_s))
        self.name = reply.recording or self.name
        return reply

    async def read_until(self, is_enough, stop=False):
        async def probe():
            reply = await self.ask(ReadRecording(*HEAD, self.name, len(self.text), stop))
            self.text += reply.text
            return reply if is_enough(reply) else None

        return await until("the recording did not get there", probe, 30, every_s=0.01)

    async def some_intervals(self):
        await self.read_until(lambda _: self.text.count(b"\n") > 3)

    async def finish(self, stop=False):
        reply = await self.read_until(lambda reply: reply.is_complete, stop)
        return read_recording(self.text.decode()), reply.reason


async def test_trace_has_the_working_set_and_the_pages_in_use(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        client = Client(machine)
        await client.start(0.3)

        trace, reason = await client.finish()

        assert (reason, trace.memory_bytes) == ("", 64 << 20)
        assert trace.ends_us[-1] >= 300_000
        assert trace.in_use.tolist() == [[0, 16384]]
        assert 1 < trace.written.max() <= 4097
        assert trace.compressed_share > 0.95
        assert not machine.vms[VM].samplers


async def test_idle_guest_has_empty_intervals_until_it_is_stopped_on_request(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, spec_of(4 << 20, Workload("idle"), Fill.FILES))
        client = Client(machine)
        await client.start()
        await client.some_intervals()

        trace, reason = await client.finish(stop=True)

        assert (reason, len(trace.written)) == ("", 0)
        assert trace.compressed_share < 0.7


async def send_first_round_while_recording(machine, other, spec=WRITER):
    await with_guest(machine, spec)
    other.target.reserve(reserve_order(spec))
    await other.wait_for(ReserveDone)
    machine.source.connect(connect_order(other))
    await machine.wait_for(Connected)
    client = Client(machine)
    await client.start()
    await client.some_intervals()

    machine.source.send_round(SendRound(A, 0))
    await machine.wait_for(RoundSent)

    assert not machine.vms[VM].samplers, "the tracker is shared"
    return client


async def test_mutant_that_lets_a_recording_continue_is_caught(tmp_path):
    """The guest is idle, because with writes the round may also fail a checksum."""
    async with machines(tmp_path) as (source, other):
        with (
            instead(VmInstance, "stop_samplers", lambda _: lambda vm: asyncio.sleep(0)),
            pytest.raises(AssertionError, match="the tracker is shared"),
        ):
            await send_first_round_while_recording(
                source, other, spec_of(1 << 20, Workload("idle"))
            )


async def test_migration_has_the_tracker_to_itself_from_its_first_round(tmp_path):
    async with machines(tmp_path) as (source, other):
        client = await send_first_round_while_recording(source, other)

        trace, reason = await client.finish()
        assert "migration" in reason
        assert len(trace.writes) > 2


@pytest.mark.parametrize("cause", ["estimate", "stopped"])
async def test_estimate_or_stop_ends_the_recording(tmp_path, cause):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        client = Client(machine)
        await client.start()
        await client.some_intervals()
        assert "already" in (await client.start()).reason

        if cause == "estimate":
            assert (await sampled(machine, order(0.05))).windows
        else:
            await machine.vms.destroy(VM)

        trace, reason = await client.finish()
        assert cause in reason
        assert len(trace.writes) > 2


async def test_no_scan_starts_during_a_blackout(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        checks = []
        client = Client(machine, lambda: checks.append(1) or True)
        await client.start()
        await client.read_until(lambda _: len(checks) > 3)

        assert await client.finish(stop=True) == (None, "")


async def test_unread_recording_is_dropped_and_releases_the_tracker(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        client = Client(machine, unread_s_max=0.05)
        await client.start()

        await asyncio.wait_for(next(iter(machine.vms[VM].samplers)).finished.wait(), 30)

        assert not (await client.ask(ReadRecording(*HEAD, client.name, 0, False))).recording


async def test_node_limits_its_unread_recordings(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        client = Client(machine)
        for _ in range(RECORDINGS_MAX):
            assert (await client.start()).recording
            await machine.vms[VM].stop_samplers()

        assert str(RECORDINGS_MAX) in (await client.start()).reason
