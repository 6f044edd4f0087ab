"""How long a drain takes where several VMs move at once, with and without a limit."""

import pytest

from coordinator.migration.drain_forecast import DrainForecast
from coordinator.requests import EstimateDrain, LimitNode
from protocol.names import NodeName
from tests.coordinator.driver import World
from tests.coordinator.ground import A
from tests.coordinator.migration.test_estimates import last, orders
from tests.coordinator.migration.test_scheduler import at_once
from tests.coordinator.migration.told import FORECAST, answer

ONE_S = FORECAST.total_s.likely


def foretold_s(world: World) -> float:
    world.ask(EstimateDrain(A))
    for order in orders(world):
        world["a"].say(answer(order))
    world.drain()
    body = last(world).body
    assert len(body["order"]) == 3
    return float(body["total_s"]["likely"])


def test_with_shares_of_a_limit_vms_go_side_by_side_and_the_third_waits_for_a_place() -> None:
    world = at_once(2)
    world.ask(LimitNode(NodeName("a"), 100_000_000))

    assert foretold_s(world) == pytest.approx(2 * ONE_S)


def test_without_a_limit_they_share_the_wire_and_only_what_lies_around_overlaps() -> None:
    assert 2 * ONE_S < foretold_s(at_once(2)) < 3 * ONE_S


def test_one_after_the_other_the_times_add_up_with_a_limit_and_without() -> None:
    limited = at_once(1)
    limited.ask(LimitNode(NodeName("a"), 100_000_000))

    assert foretold_s(limited) == pytest.approx(3 * ONE_S)
    assert foretold_s(at_once(1)) == pytest.approx(3 * ONE_S)


def test_an_empty_drain_takes_no_time_at_all() -> None:
    assert DrainForecast(A, 2).data()["total_s"] == dict.fromkeys(
        ("likely", "least", "most", "limit"), 0.0
    )
