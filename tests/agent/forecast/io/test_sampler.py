"""Sampling a real guest's writes with the dirty tracker that migrations use."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from agent.actions import SendRound
from agent.events import Connected, QueryAnswered, ReserveDone, RoundSent
from agent.forecast.io import sampler
from agent.forecast.io.sampler import Sampler
from agent.forecast.prediction import Sample
from agent.forecast.sampling import forecast_reply
from agent.memory.io.compare_tracker import COMPARE
from agent.policies import BUILT_IN
from protocol.messages import Spread, Window
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import Fill, VmName, Workload
from tests.agent.io.machine import (
    VM,
    A,
    connect_order,
    machines,
    reserve_order,
    spec_of,
    with_guest,
)
from tests.support.agent.forecast_sampler import MB, WRITER, order, sampled


def at(windows: tuple[Window, ...], seconds: float) -> Window:
    return min(windows, key=lambda window: abs(window.seconds - seconds))


async def test_sampled_working_set_matches_workload(tmp_path: Path) -> None:
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)

        reply = await sampled(machine, order())

        assert not reply.reason
        seen = at(reply.windows, 0.1)
        # 40 MB/s for 0.1 s over 4096 pages: 976 writes on 868 pages; a busy machine paces less.
        expected = 4096 * (1 - 2.718281828 ** (-40 * MB / 4096 * seen.seconds / 4096))
        assert 0.3 * expected < seen.pages.likely < 1.5 * expected
        assert reply.windows[-1].pages.likely > reply.windows[0].pages.likely
        assert {forecast.policy for forecast in reply.forecasts} == set(BUILT_IN.known)
        assert 0 <= reply.cost_s < 1


async def test_idle_guest_has_no_dirty_pages(tmp_path: Path) -> None:
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, spec_of(1 << 20, Workload("idle"), Fill.ZERO))

        reply = await sampled(machine, order())

        assert [window.pages.most for window in reply.windows] == [0.0]
        assert reply.zero_share > 0.9
        assert all(forecast.rounds.likely <= 2 for forecast in reply.forecasts)


async def test_sampled_file_pages_compress_and_random_pages_do_not(tmp_path: Path) -> None:
    async with machines(tmp_path) as (source, other):
        packs = MigrationOptions(compress=Compress.ZSTD)
        await with_guest(source, spec_of(4 << 20, Workload("idle"), Fill.RANDOM))
        await with_guest(other, spec_of(4 << 20, Workload("idle"), Fill.FILES))

        noise = await sampled(source, order(transfer_options=packs))
        text = await sampled(other, order(transfer_options=packs))

        assert noise.compressed_share > 0.95
        assert text.compressed_share < 0.7


async def test_migration_stops_sampling_and_partial_result_is_reported(tmp_path: Path) -> None:
    """Dirty bits consumed by the sampler would be lost to the migration."""
    async with machines(tmp_path) as (source, other):
        await with_guest(source, WRITER)
        other.target.reserve(reserve_order(WRITER))
        await other.wait_for(ReserveDone)
        Sampler(source.vms, source.feed, source.spawn).sample(order(longest_s=20.0))
        source.source.connect(connect_order(other))
        await source.wait_for(Connected)

        source.source.send_round(SendRound(A, 0))
        reply = (await source.wait_for(QueryAnswered)).answer
        await source.wait_for(RoundSent)

        assert reply.windows, "what was seen until then is told"
        assert reply.windows[-1].seconds < 15
        assert not source.vms[VM].samplers


async def send_sampled_round(source, other, options):
    """Send a first round, which stops the sampler. Return the queue of the sampler's answers."""
    await with_guest(source, WRITER)
    other.target.reserve(reserve_order(WRITER))
    await other.wait_for(ReserveDone)
    answers = asyncio.Queue()
    Sampler(source.vms, answers.put_nowait, source.spawn).sample(
        order(20.0, transfer_options=options)
    )
    source.source.connect(connect_order(other))
    await source.wait_for(Connected)
    source.source.send_round(SendRound(A, 0))
    await source.wait_for(RoundSent)
    return answers


async def test_short_migration_gets_its_forecast_during_its_cleanup(tmp_path, monkeypatch):
    monkeypatch.setattr(sampler, "DEFERRAL_MAX_S", 600.0)
    async with machines(tmp_path) as (source, other):
        answers = await send_sampled_round(source, other, MigrationOptions())
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(answers.get(), 0.3)

        await source.vms.destroy(VM)

        assert answers.qsize() == 1


async def test_long_migration_gets_its_forecast_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(sampler, "DEFERRAL_MAX_S", 600.0)
    async with machines(tmp_path) as (source, other):
        options = MigrationOptions(rate_bytes_per_s=10 * MB)
        answers = await send_sampled_round(source, other, options)

        assert isinstance(await asyncio.wait_for(answers.get(), 30), QueryAnswered)


async def test_destroying_vm_stops_sampling(tmp_path: Path) -> None:
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        Sampler(machine.vms, machine.feed, machine.spawn).sample(order(longest_s=20.0))

        async with asyncio.timeout(5):
            await machine.vms.destroy(VM)

            assert (await machine.wait_for(QueryAnswered)).answer.reason


async def test_sampling_missing_vm_reports_reason(tmp_path: Path) -> None:
    async with machines(tmp_path) as (machine, _):
        reply = await sampled(machine, order(vm=VmName("ghost")))

        assert reply.reason == "ghost is no longer on this node."


def test_sampling_that_was_stopped_at_once_uses_the_known_windows():
    known = (Window(0.1, Spread(100.0, 90.0, 110.0)),)
    action = order()
    informed = replace(action, order=replace(action.order, known=known))

    assert forecast_reply(informed, Sample((), 1000), 0.0).forecasts
    assert forecast_reply(action, Sample((), 1000), 0.0).reason


async def test_comparing_sampler_that_is_stopped_during_its_copy_still_has_a_window(tmp_path):
    async with machines(tmp_path) as (machine, _):
        await with_guest(machine, WRITER)
        vm = machine.vms[VM]
        vm.worker.config = replace(vm.worker.config, tracker=COMPARE)
        stop = asyncio.Event()
        stop.set()

        scans = await sampler.sample_writes(vm, [1.0], stop)

        assert len(scans.windows()) == 1
        assert scans.compare_s > 0
