import socket

from agent.migration.io import nic_counters
from agent.migration.io.nic_counters import NicMeter


def test_over_loopback_nobody_can_tell_whose_bytes_they_were() -> None:
    assert NicMeter({"127.0.0.1"}).sent_bytes() is None
    assert NicMeter(()).sent_bytes() is None


def test_a_nic_is_found_by_its_address_and_counts_what_leaves_through_it() -> None:
    """Of loopback alone every machine has one, and it counts like any other."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        assert nic_counters._address(sock, "lo") == "127.0.0.1"
        assert nic_counters._address(sock, "no-such-nic") == ""
        sock.bind(("127.0.0.1", 0))
        before = nic_counters._sent_bytes({"lo"})
        sock.sendto(b"x" * 5000, sock.getsockname())

        assert nic_counters._sent_bytes({"lo"}) - before >= 5000
