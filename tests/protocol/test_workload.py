import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.names import Workload
from protocol.units import BYTES_MAX
from protocol.workload import WORKLOADS, check_workload_disks, format_workload, parse_workload


def test_workload_parses_name_and_settings() -> None:
    assert parse_workload("idle") == Workload("idle")
    assert parse_workload("hotspot:rate=50MB/s,set=64MiB") == Workload("hotspot", 50_000_000, 2**26)
    assert parse_workload("sweep: set=1GiB , rate=1MB") == Workload("sweep", 10**6, 2**30)


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("", "choose one of idle"),
        ("hotpsot", "unknown workload 'hotpsot'"),
        ("Idle", "choose one of idle"),
        ("hotspot:", "trailing colon"),
        ("hotspot:rate", "invalid workload setting"),
        ("hotspot:speed=1MB/s", "invalid workload setting"),
        ("hotspot:rate=1MB/s,", "invalid workload setting"),
        ("hotspot:rate=1MB/s,rate=2MB/s", "rate is set twice"),
        ("hotspot:rate=fast", "such as 50MB/s"),
        ("hotspot:set=-1MiB", "negative"),
    ],
)
def test_invalid_workload_error_names_the_problem(text: str, fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment) as refused:
        parse_workload(text)
    assert "\n" not in str(refused.value)


def test_disk_workload_parses_operation_rate_and_block_size() -> None:
    assert parse_workload("ledger:rate=200/s,entry=1KiB") == Workload("ledger", 200 * 1024, 0, 1024)
    assert parse_workload("ledger:rate=200/s") == Workload("ledger", 200 * 512)
    assert parse_workload("ledger:rate=1MB/s") == Workload("ledger", 10**6)
    assert parse_workload("database:page=8KiB,rate=10,set=1MiB") == Workload(
        "database", 81920, 2**20, 8192
    )
    assert (
        format_workload(Workload("ledger", 200 * 1024, 0, 1024)) == "ledger:rate=200/s,entry=1KiB"
    )
    assert format_workload(Workload("ledger", 7)) == "ledger:rate=7B/s"


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("ledger:entry=100", "expected a multiple of 512 bytes"),
        ("ledger:entry=128KiB", "at most 65536"),
        ("ledger:page=4096", "invalid workload setting"),
        ("database:page=512", "expected a multiple of 4096 bytes"),
        ("ledger:rate=9999999999999999999/s", "must be at most"),
    ],
)
def test_invalid_disk_workload_setting_is_refused(text: str, fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment):
        parse_workload(text)


def test_disk_check_reports_missing_disk_small_disk_or_bad_block_size() -> None:
    ledger = Workload("ledger")
    assert check_workload_disks(Workload("wave"), ()) is None
    assert check_workload_disks(ledger, (1 << 20,)) is None
    assert "the VM has none" in (check_workload_disks(ledger, ()) or "")
    assert "at least 33280 bytes" in (check_workload_disks(ledger, (512, 1 << 20)) or "")
    odd = Workload("ledger", block_bytes=700)
    assert "cannot write blocks of 700 bytes" in (check_workload_disks(odd, (1 << 20,)) or "")


@given(
    st.builds(
        Workload,
        st.just("ledger"),
        st.integers(0, BYTES_MAX),
        st.integers(0, BYTES_MAX),
        st.integers(0, 128).map(lambda sectors: sectors * 512),
    )
)
def test_disk_workload_round_trips_through_text(workload: Workload) -> None:
    assert parse_workload(format_workload(workload)) == workload


@given(
    st.builds(
        Workload,
        st.sampled_from([name for name in WORKLOADS if name != "trace"]),
        st.integers(0, BYTES_MAX),
        st.integers(0, BYTES_MAX),
    )
    | st.builds(
        Workload,
        st.just("trace"),
        trace=st.sampled_from(["redis", "/a, b:c/ü.json"]),
        speed=st.floats(0.001, 1000),
    )
)
def test_every_workload_round_trips_through_text(workload: Workload) -> None:
    assert parse_workload(format_workload(workload)) == workload


@pytest.mark.parametrize(
    "text", ["trace", "trace:", "trace:a,speed=0", "trace:a,speed=1001", "trace:a,rate=1MB/s"]
)
def test_trace_without_file_or_with_invalid_setting_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="invalid trace"):
        parse_workload(text)
