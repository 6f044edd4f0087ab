"""Orders of faults that chance hardly ever finds: the product bears them, and each shows a rule."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from lab.simulation.runners import rare_orders
from lab.simulation.runners.rare_orders import ORDERS, Order
from lab.simulation.runners.rare_seeds import play
from tests import mutants

SEEDS = range(2 * len(ORDERS))
TRIES = 12
SHOWN: dict[Callable[[], AbstractContextManager[None]], Order] = {
    mutants.take_a_lost_state_for_a_first_life: rare_orders.promiser_returns,
    mutants.decide_on_after_changed_votes: rare_orders.promiser_dies_as_others_join,
    mutants.forget_longer_promises: rare_orders.promises_become_shorter,
    mutants.count_the_lease_from_the_answer: rare_orders.answers_come_late,
    mutants.forget_what_the_witness_remembers: rare_orders.minority_takes_over,
    mutants.commit_without_comparing_the_view: rare_orders.target_leaves_during_the_consent,
    mutants.tell_of_a_death_after_the_end: rare_orders.nobody_has_patience,
}


@pytest.mark.parametrize("seed", SEEDS)
def test_every_order_ends_well(seed: int) -> None:
    assert play(seed).trouble == ""


def test_every_order_is_there_for_a_rule() -> None:
    assert set(SHOWN.values()) == set(ORDERS)


@pytest.mark.parametrize(
    ("mutant", "order"), SHOWN.items(), ids=lambda one: getattr(one, "__name__", one)
)
def test_it_shows_who_breaks_that_rule(
    mutant: Callable[[], AbstractContextManager[None]], order: Order
) -> None:
    first = list(ORDERS).index(order)
    with mutant():
        found = (play(first + turn * len(ORDERS)).trouble for turn in range(TRIES))

        assert "Violation" in next(filter(None, found), "")
