import pytest

from lab.process.namespaces import missing_from_status, run_in_thread

ROOT = "Name:\tx\nCapEff:\t000001ffffffffff\n"
NOBODY = "Name:\tx\nCapEff:\t0000000000000000\n"
ONLY_NETWORKS = "Name:\tx\nCapEff:\t0000000000001000\n"


def test_missing_capabilities_are_listed_by_name() -> None:
    assert missing_from_status(ROOT) == []
    assert missing_from_status(NOBODY) == ["CAP_NET_ADMIN", "CAP_SYS_ADMIN"]
    assert missing_from_status(ONLY_NETWORKS) == ["CAP_SYS_ADMIN"]


def test_run_in_thread_propagates_exceptions() -> None:
    with pytest.raises(ZeroDivisionError):
        run_in_thread(lambda: 1 // 0)
