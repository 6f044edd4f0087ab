from agent.membership.timeout import FreezeAwareTimeout


def test_timeout_expires_at_deadline() -> None:
    wait = FreezeAwareTimeout(0.0)

    assert not wait.has_expired(9.9, 9.0, 1.0)
    assert wait.has_expired(9.9, 9.9, 1.0)
    assert wait.has_expired(9.9, 10.9, 1.0)
    assert wait.since_s == 0.0


def test_timeout_restarts_if_process_was_frozen_past_deadline() -> None:
    wait = FreezeAwareTimeout(0.0)

    assert not wait.has_expired(9.9, 50.0, 1.0)
    assert wait.since_s == 50.0


def test_infinite_timeout_never_expires() -> None:
    assert not FreezeAwareTimeout(0.0).has_expired(float("inf"), 1e12, 1.0)
