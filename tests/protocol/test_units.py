import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol import units
from protocol.units import BYTES_MAX, exact_size, parse_bytes, parse_rate, parse_size, require_units
from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import SETTINGS


@pytest.mark.parametrize(
    ("text", "size_bytes"),
    [
        ("4096B", 4096),
        ("0", 0),
        ("1GiB", 2**30),
        ("512MiB", 512 * 2**20),
        ("4KiB", 4096),
        ("1 GiB", 2**30),
        (" 1GiB ", 2**30),
        ("1.5GiB", 3 * 2**29),
        ("50MB", 50_000_000),
        ("1kB", 1000),
        ("1KB", 1000),
        ("2GB", 2 * 10**9),
        ("7B", 7),
    ],
)
def test_parse_size(text: str, size_bytes: int) -> None:
    assert parse_size(text) == size_bytes


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("", "such as 1GiB"),
        ("GiB", "such as 1GiB"),
        ("1Gib", "such as 1GiB"),
        ("1Gb", "such as 1GiB"),
        ("1GiB/s", "such as 1GiB"),
        ("1GiB!", "such as 1GiB"),
        ("1e9", "such as 1GiB"),
        ("١GiB", "such as 1GiB"),
        ("9" * 5000, "such as 1GiB"),
        ("-1GiB", "negative"),
        ("-0.5GiB", "negative"),
        ("0.3KiB", "whole number of bytes"),
        ("9999999TiB", "at most"),
    ],
)
def test_invalid_size_is_refused_with_the_expected_form(text: str, fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment):
        parse_size(text)


def test_per_second_suffix_is_optional() -> None:
    assert parse_rate("50MB/s") == parse_rate("50MB") == 50_000_000

    with pytest.raises(ValueError, match="such as 50MB/s"):
        parse_rate("50MB/h")


@given(st.integers(0, BYTES_MAX))
def test_exact_size_round_trips(size_bytes: int) -> None:
    assert parse_bytes(exact_size(size_bytes)) == size_bytes


@pytest.mark.parametrize(
    ("formatter", "value", "text"),
    [
        (units.format_size, 0, "0 MiB"),
        (units.format_size, 4096, "4 KiB"),
        (units.format_size, 2**18, "0.25 MiB"),
        (units.format_size, 3 * 2**19, "1.5 MiB"),
        (units.format_size, 99.99 * 2**20, "100 MiB"),
        (units.format_size, 2**30, "1,024 MiB"),
        (units.format_size, None, "-"),
        (units.format_rate, 10, "0.00001 MB/s"),
        (units.format_rate, 50e6, "50 MB/s"),
        (units.format_rate, 118.4e6, "118 MB/s"),
        (units.format_duration, 0.00372, "3.7 ms"),
        (units.format_duration, 0.25, "250 ms"),
        (units.format_duration, 1.61, "1.6 s"),
    ],
)
def test_format(formatter, value, text):
    assert formatter(value) == text


def test_plural():
    assert [units.plural(count, "VM") for count in (0, 1, 2000)] == ["0 VMs", "1 VM", "2,000 VMs"]
    assert units.plural(2, "process", "processes") == "2 processes"


@pytest.mark.parametrize("parse", [parse_size, parse_rate])
def test_only_an_implausible_number_needs_a_unit(parse):
    for text in ("1", "4096", " 0512", "1.5", "999999"):
        with pytest.raises(ValueError, match="has no unit"):
            parse(text)

    assert [parse(text) for text in ("0", "4096B", "1000000")] == [0, 4096, 10**6]


def test_implausible_number_of_a_request_is_passed_on_as_text():
    sizes = {name: 4096 for name, row in SETTINGS.items() if row.kind is Kind.MEMORY}
    plausible = {"memory": 2**20, "downtime": 0.05, "rate": 0, "streams": 2, "reuse": True}

    assert require_units(sizes) == dict.fromkeys(sizes, "4096")
    assert require_units({"disks": [64], "downtime": 50}) == {"disks": ["64"], "downtime": "50"}
    assert require_units(plausible) == plausible
