"""Multipath: path selection, retry backoff, and settling the writes of a broken session."""

from agent.storage.iscsi.multipath import BACKOFF_MAX_S, Connecting, Paths, Up


def up(count: int, group: int = 1) -> Paths:
    paths = Paths.create(count)
    for path in range(count):
        paths.mark_connecting(path)
        paths.mark_up(path, group)
    return paths


def fail(paths: Paths, path: int, now: float) -> None:
    paths.mark_connecting(path)
    paths.mark_down(path, "refused", now)


def test_all_paths_start_due_and_connecting_path_is_not_due() -> None:
    paths = Paths.create(2)
    assert paths.due(0.0) == [0, 1]

    paths.mark_connecting(0)

    assert paths.due(0.0) == [1]
    assert paths.states[0] == Connecting(1)


def test_retry_backoff_grows_up_to_maximum() -> None:
    paths = Paths.create(1)
    now = 0.0
    waits = []
    for _ in range(12):
        fail(paths, 0, now)
        at = paths.next_retry_at()
        assert at is not None
        waits.append(at - now)
        now = at

    assert waits == sorted(waits)
    assert waits[0] < waits[3]
    assert abs(waits[-1] - BACKOFF_MAX_S) < 1e-9


def test_reads_are_round_robin_and_writes_use_one_path() -> None:
    paths = up(3)

    assert {paths.for_read((0, 1, 2)) for _ in range(3)} == {0, 1, 2}
    assert {paths.for_write((1, 2)) for _ in range(3)} == {1}


def test_down_or_ineligible_path_is_not_selected() -> None:
    paths = up(2)
    paths.mark_down(0, "cut", 1.0)

    assert paths.for_read((0,)) is None
    assert paths.for_write((0, 1)) == 1
    assert paths.for_write(()) is None
    assert paths.reasons == {0: "cut"}


def test_a_broken_path_is_unsettled_until_its_next_login() -> None:
    paths = up(2)

    paths.mark_down(0, "cut", 1.0, unanswered=True)
    assert paths.unsettled == {0}
    paths.mark_connecting(0)
    paths.mark_up(0, 1)

    assert not paths.unsettled
    assert paths.states[0] == Up(1)


def test_path_is_settled_through_another_of_its_group_but_never_while_connecting() -> None:
    paths = up(2)
    paths.mark_down(0, "cut", 1.0, unanswered=True)
    assert paths.next_to_settle() == (0, 1)
    paths.mark_connecting(0)
    assert paths.next_to_settle() is None

    paths.mark_down(0, "refused", 1.1)

    assert paths.next_to_settle() == (0, 1)
    paths.mark_settled(0)
    assert paths.next_to_settle() is None


def test_a_portal_of_another_group_cannot_settle_it() -> None:
    paths = Paths.create(2)
    for path in range(2):
        paths.mark_connecting(path)
        paths.mark_up(path, path + 1)
    paths.mark_down(0, "cut", 1.0, unanswered=True)

    fail(paths, 0, 1.1)

    assert paths.next_to_settle() is None
