"""Sizes, rates and durations as people type them."""

import re

import pytest

from protocol import units
from protocol.units import parse_rate, parse_seconds, parse_size


@pytest.mark.parametrize(
    ("text", "size_bytes"),
    [
        *((text, 2**30) for text in ("1G", "1g", "1Gi", "1gib", "1GIB", "1\u00a0GiB", "1024  M")),
        *((text, 1_000_001_536) for text in ("1GB", "1gb", "1000 MB")),
        ("1.3G", 340_788 * 4096),
        ("1kB", 4096),
        ("0GB", 0),
        ("5000B", 5000),
        ("6K", 6144),
    ],
)
def test_only_decimal_and_fractional_sizes_are_rounded_up(text, size_bytes):
    assert parse_size(text, 4096) == size_bytes
    assert re.search(units.SIZE_SCHEMA_PATTERN, text)


def test_rounding_does_not_hide_a_negative_size():
    with pytest.raises(ValueError, match="negative"):
        parse_size("-1kB", 4096)


@pytest.mark.parametrize(
    "text",
    ["1Gbit/s", "1Gbps", "1gbps", "1 Gb/s", "1gbit", "1000Mbits/sec", "125MB/s", "125MBps"],
)
def test_rate_means_the_same_for_limits_and_links(text):
    assert parse_rate(text) == parse_rate(text, of_link=True) == 125_000_000
    assert re.search(units.RATE_SCHEMA_PATTERN, text)


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("50mb/s", "bits or bytes"),
        ("50MBPS", "such as"),
        ("1Gbit/h", "such as"),
        ("1bit/s", "at least 1 byte"),
        ("-1Gbps", "negative"),
    ],
)
def test_unclear_rate_is_refused(text, fragment):
    with pytest.raises(ValueError, match=fragment):
        parse_rate(text)


@pytest.mark.parametrize("text", ["1G", "1G/s", "1024M"])
def test_bare_prefix_is_binary_bytes_except_for_a_link(text):
    assert parse_rate(text) == 2**30
    with pytest.raises(ValueError, match="such as 1Gbit/s"):
        parse_rate(text, of_link=True)


@pytest.mark.parametrize("text", ["30s", "30 sec", "30000MS", "30000000us", "0.5min"])
def test_durations(text):
    assert parse_seconds(text) == pytest.approx(30)
