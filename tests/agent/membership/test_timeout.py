from agent.membership.timeout import FreezeAwareTimeout


def test_a_wait_is_over_at_its_end() -> None:
    wait = FreezeAwareTimeout(0.0)

    assert not wait.has_expired(9.9, 9.0, 1.0)
    assert wait.has_expired(9.9, 9.9, 1.0)
    assert wait.has_expired(9.9, 10.9, 1.0)
    assert wait.since_s == 0.0


def test_who_slept_through_the_end_has_not_waited() -> None:
    wait = FreezeAwareTimeout(0.0)

    assert not wait.has_expired(9.9, 50.0, 1.0)
    assert wait.since_s == 50.0


def test_what_never_ends_is_never_over() -> None:
    assert not FreezeAwareTimeout(0.0).has_expired(float("inf"), 1e12, 1.0)
