"""A meter's figures, by arithmetic, and what of them a node reports."""

from dataclasses import dataclass

from agent.storage.io.meter import IoMeter
from agent.storage.io_reports import IoReports
from protocol.messages.disk_io import DiskIo


@dataclass
class Clock:
    now: float = 0.0

    def __call__(self):
        return self.now


def sample_at(meter, clock, now):
    clock.now = now
    return meter.sample()


def run_request(meter, clock, operation, *, size_bytes=4096, took_s=0.25):
    began_at = meter.begin()
    clock.now += took_s
    meter.end(began_at, operation, size_bytes)


def test_totals_accumulate_and_rates_cover_the_last_interval():
    clock = Clock()
    meter = IoMeter(clock)
    run_request(meter, clock, "read", size_bytes=512, took_s=1.0)
    sample_at(meter, clock, 1.0)
    run_request(meter, clock, "write", took_s=0.25)
    run_request(meter, clock, "flush", size_bytes=0, took_s=0.75)

    assert sample_at(meter, clock, 5.0) == DiskIo(
        reads=1,
        writes=1,
        flushes=1,
        read_bytes=512,
        written_bytes=4096,
        total_latency_s=2.0,
        operations_per_s=0.5,
        bytes_per_s=1024.0,
        latency_s=0.5,
        recent_stall_s=0.75,
        longest_stall_s=1.0,
    )


def test_stall_shows_while_it_lasts_although_other_requests_complete():
    clock = Clock()
    meter = IoMeter(clock)
    meter.begin()
    run_request(meter, clock, "read")

    assert sample_at(meter, clock, 3.0).stall_s == 3.0
    assert sample_at(meter, clock, 4.0).longest_stall_s == 4.0


def test_failed_request_counts_only_as_a_stall():
    clock = Clock()
    meter = IoMeter(clock)
    run_request(meter, clock, None, took_s=3.0)

    assert sample_at(meter, clock, 4.0) == DiskIo(recent_stall_s=3.0, longest_stall_s=3.0)


def test_node_reports_that_io_has_ceased_and_then_nothing():
    clock = Clock()
    meter = IoMeter(clock)
    reports = IoReports()
    run_request(meter, clock, "write")

    busy, ceased, idle = (
        reports.next_report(
            "a-1", now, local=DiskIo(), volumes=[], vms={"web": sample_at(meter, clock, now)}
        )
        for now in (1.0, 2.0, 3.0)
    )
    stopped = reports.next_report("a-1", 4.0, local=DiskIo(), volumes=[], vms={})

    assert dict(busy.vms)["web"].operations_per_s == 1
    assert dict(ceased.vms)["web"].operations_per_s == 0
    assert idle is None
    assert stopped.removed_vms == ("web",)
