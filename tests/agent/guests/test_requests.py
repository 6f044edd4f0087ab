import zlib

from agent.guests.requests import ReceivedTotals


def test_totals_count_requests_and_checksum_them_in_order() -> None:
    received = ReceivedTotals().with_request(b"one").with_request(b"more")
    assert received == ReceivedTotals(2, 7, zlib.crc32(b"onemore"))
    assert received != ReceivedTotals().with_request(b"more").with_request(b"one")
