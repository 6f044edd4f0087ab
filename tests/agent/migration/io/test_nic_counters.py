import socket

from agent.migration.io import nic_counters
from agent.migration.io.nic_counters import NicMeter


def test_nic_meter_returns_none_for_loopback_or_no_address() -> None:
    assert NicMeter({"127.0.0.1"}).sent_bytes() is None
    assert NicMeter(()).sent_bytes() is None


def test_nic_address_and_sent_bytes_are_read_from_interface() -> None:
    """Uses loopback, the only interface that every machine has."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        assert nic_counters._address(sock, "lo") == "127.0.0.1"
        assert nic_counters._address(sock, "no-such-nic") == ""
        sock.bind(("127.0.0.1", 0))
        before = nic_counters._sent_bytes({"lo"})
        sock.sendto(b"x" * 5000, sock.getsockname())

        assert nic_counters._sent_bytes({"lo"}) - before >= 5000
