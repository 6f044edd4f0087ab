"""Finds the calls of a lab and of its handles that were made but never awaited."""

import functools
import inspect
import sys
from collections.abc import Callable
from dataclasses import dataclass
from types import FrameType
from typing import Any, TypeVar

from hvlab.errors import Inconclusive, is_expected

__tracebackhide__ = is_expected

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Call:
    result: Any
    """A coroutine, or a context manager of `contextlib.asynccontextmanager`."""

    first_position: int | None
    problem: str

    @property
    def has_started(self) -> bool:
        return _position(self.result) != self.first_position


def _position(result: Any) -> int | None:
    """Return the instruction that a call has reached, or None if it has ended."""
    frame = result.cr_frame if inspect.iscoroutine(result) else result.gen.ag_frame
    return None if frame is None else frame.f_lasti


class _WatchedMethod(functools.partial[Any]):
    """A bound method that reports its calls. As a partial, `inspect` still sees it as async."""

    on_call: Callable[[str, Any, FrameType], None]

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        result = super().__call__(*args, **kwargs)
        self.on_call(self.func.__name__, result, sys._getframe(1))
        return result


class UnawaitedCalls:
    def __init__(self) -> None:
        self._calls: list[_Call] = []
        self.count = 0
        """All calls so far, awaited or not."""

    def watch(self, owner: T) -> T:
        """Record the calls of all public async methods of `owner` from now on, and return it."""
        for name, function in inspect.getmembers(type(owner), inspect.isfunction):
            is_block = inspect.isasyncgenfunction(getattr(function, "__wrapped__", None))
            if not name.startswith("_") and (is_block or inspect.iscoroutinefunction(function)):
                method = _WatchedMethod(function, owner)
                functools.update_wrapper(method, getattr(owner, name))
                method.on_call = self._add
                setattr(owner, name, method)
        return owner

    def _add(self, name: str, result: Any, caller: FrameType) -> None:
        self.count += 1
        missing = "awaited" if inspect.iscoroutine(result) else "entered with `async with`"
        place = f"{caller.f_code.co_filename}:{caller.f_lineno}"
        self._calls = [call for call in self._calls if not call.has_started]
        self._calls.append(
            _Call(result, _position(result), f"{place}: {name}() was never {missing}")
        )

    def conclude(self) -> None:
        """Raise `Inconclusive` if a call has not started. Each is reported once."""
        unstarted = [call for call in self._calls if not call.has_started]
        self.forget()
        for call in unstarted:
            if inspect.iscoroutine(call.result):
                call.result.close()  # or Python would warn about it during a later test
        if unstarted:
            problems = dict.fromkeys(call.problem for call in unstarted)
            advice = "Such a call does nothing: await it, in an `async def` test."
            raise Inconclusive("\n".join([*problems, advice]), "inconclusive")

    def forget(self) -> None:
        self._calls = []
