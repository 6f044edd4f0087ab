"""Runs witness operations that may hang: one at a time, each with exactly one result."""

import contextlib
import threading
from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from protocol.names import Witness


class OfWitness(Protocol):
    """An operation that names its witness."""

    @property
    def witness(self) -> Witness: ...


Order = TypeVar("Order", bound=OfWitness)
Event = TypeVar("Event")


class Door(Generic[Order, Event]):
    """Runs operations in a thread, so that a hung share or SAN delays nothing else.

    While one operation hangs, all others fail at once. The thread is a daemon, because it cannot be
    cancelled and must not block the process from exiting.
    """

    def __init__(
        self,
        feed: Callable[[Event], None],
        later: Callable[[float, Callable[[], None]], object],
        soon: Callable[[Callable[[], None]], object],
        carry_out: Callable[[Order], Event],
        failed: Callable[[Order, str], Event],
        answer_max_s: float,
        name: str,
    ) -> None:
        """Set the callbacks.

        `call_later` schedules a call on the loop after a delay, and `call_soon` schedules one from
        any thread. `execute` runs in a thread named `name` and must not raise.
        """
        self._feed = feed
        self._later = later
        self._soon = soon
        self._carry_out = carry_out
        self._failed = failed
        self._answer_max_s = answer_max_s
        self._name = name
        self._under_way: Order | None = None
        self._is_given_up = False

    def go(self, order: Order) -> None:
        """Start an operation. Its result is fed later, exactly once."""
        if self._under_way is not None:
            hangs = (
                f"witness {self._under_way.witness.path} has not responded to the previous request"
            )
            self._soon(lambda: self._feed(self._failed(order, hangs)))
            return
        hand = threading.Thread(target=self._work, args=(order,), name=self._name, daemon=True)
        self._under_way, self._is_given_up = order, False
        self._later(self._answer_max_s, lambda: self._give_up(order))
        try:
            hand.start()
        except RuntimeError as error:
            event = self._failed(order, f"cannot start a thread ({error})")
            self._soon(lambda: self._answered(event))

    def _give_up(self, order: Order) -> None:
        if self._under_way is order and not self._is_given_up:
            self._is_given_up = True
            wait_s = self._answer_max_s
            hangs = f"witness {order.witness.path} did not respond within {wait_s:g} s"
            self._feed(self._failed(order, hangs))

    def _work(self, order: Order) -> None:
        event = self._carry_out(order)
        with contextlib.suppress(RuntimeError):  # the loop has closed
            self._soon(lambda: self._answered(event))

    def _answered(self, event: Event) -> None:
        """Feed the result, unless the operation has already been reported as timed out."""
        self._under_way = None
        if not self._is_given_up:
            self._feed(event)
