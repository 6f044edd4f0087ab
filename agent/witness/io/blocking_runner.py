"""Runs witness operations that may hang: one at a time, each with exactly one result."""

import contextlib
import threading
from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from protocol.names import Witness


class HasWitness(Protocol):
    """An operation that names its witness."""

    @property
    def witness(self) -> Witness: ...


Operation = TypeVar("Operation", bound=HasWitness)
Event = TypeVar("Event")


class BlockingRunner(Generic[Operation, Event]):
    """Runs operations in a thread, so that a hung share or SAN delays nothing else.

    While one operation hangs, all others fail at once. The thread is a daemon, because it cannot be
    cancelled and must not block the process from exiting.
    """

    def __init__(
        self,
        feed: Callable[[Event], None],
        call_later: Callable[[float, Callable[[], None]], object],
        call_soon: Callable[[Callable[[], None]], object],
        execute: Callable[[Operation], Event],
        make_failure: Callable[[Operation, str], Event],
        timeout_s: float,
        name: str,
    ) -> None:
        """Set the callbacks.

        `call_later` schedules a call on the loop after a delay, and `call_soon` schedules one from
        any thread. `execute` runs in a thread named `name` and must not raise.
        """
        self._feed = feed
        self._call_later = call_later
        self._call_soon = call_soon
        self._execute = execute
        self._make_failure = make_failure
        self._timeout_s = timeout_s
        self._name = name
        self._in_flight: Operation | None = None
        self._has_timed_out = False

    def submit(self, operation: Operation) -> None:
        """Start an operation. Its result is fed later, exactly once."""
        if self._in_flight is not None:
            reason = (
                f"witness {self._in_flight.witness.path} has not responded to the previous request"
            )
            self._call_soon(lambda: self._feed(self._make_failure(operation, reason)))
            return
        thread = threading.Thread(
            target=self._run_thread, args=(operation,), name=self._name, daemon=True
        )
        self._in_flight, self._has_timed_out = operation, False
        self._call_later(self._timeout_s, lambda: self._on_timeout(operation))
        try:
            thread.start()
        except RuntimeError as error:
            event = self._make_failure(operation, f"cannot start a thread ({error})")
            self._call_soon(lambda: self._on_result(event))

    def _on_timeout(self, operation: Operation) -> None:
        if self._in_flight is operation and not self._has_timed_out:
            self._has_timed_out = True
            timeout_s = self._timeout_s
            reason = f"witness {operation.witness.path} did not respond within {timeout_s:g} s"
            self._feed(self._make_failure(operation, reason))

    def _run_thread(self, operation: Operation) -> None:
        event = self._execute(operation)
        with contextlib.suppress(RuntimeError):  # the loop has closed
            self._call_soon(lambda: self._on_result(event))

    def _on_result(self, event: Event) -> None:
        """Feed the result, unless the operation has already been reported as timed out."""
        self._in_flight = None
        if not self._has_timed_out:
            self._feed(event)
