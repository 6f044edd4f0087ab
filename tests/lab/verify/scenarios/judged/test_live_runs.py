"""A lab that does not start says nothing about the cluster, if time ran out."""

from lab.common.errors import StartFailed
from lab.verify.scenarios.judged.live_runs import explain_slow_start


def test_only_a_timeout_or_overload_makes_a_failed_start_inconclusive():
    crashed = StartFailed("coordinator exited")
    late = StartFailed("coordinator was not ready")
    late.__context__ = TimeoutError()

    assert not explain_slow_start(crashed, overload="")
    assert "a load of 50" in explain_slow_start(crashed, overload="a load of 50")
    assert "was not ready" in explain_slow_start(late, overload="")
