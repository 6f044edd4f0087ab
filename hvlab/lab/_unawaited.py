"""Finds the calls of a lab and of its handles that were never awaited, or have failed unnoticed."""

import asyncio
import contextlib
import functools
import inspect
import sys
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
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

    calls: "UnawaitedCalls"

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        caller = sys._getframe(1)
        call = f"{caller.f_code.co_filename}:{caller.f_lineno}: {self.func.__name__}()"
        start = functools.partial(super().__call__, *args, **kwargs)
        if inspect.iscoroutinefunction(self.func):
            result: Any = self._run(call, start)
            result.__qualname__ = self.func.__qualname__
        else:
            self.calls.note_task(call)
            result = start()
        self.calls.add(call, result)
        return result

    async def _run(self, call: str, start: Callable[[], Coroutine[Any, Any, T]]) -> T:
        self.calls.note_task(call)
        return await start()


def _has_unread_failure(task: "asyncio.Task[Any]") -> bool:
    """asyncio has no public way to tell this. It only logs the failure when the task is freed."""
    return task.done() and task._log_traceback


class UnawaitedCalls:
    def __init__(self) -> None:
        self._calls: list[_Call] = []
        self._tasks: dict[asyncio.Task[Any], str] = {}
        """The tasks in which calls have run, each with its latest call."""

        self.count = 0
        """All calls so far, awaited or not."""

    def watch(self, owner: T) -> T:
        """Record the calls of all public async methods of `owner` from now on, and return it."""
        for name, function in inspect.getmembers(type(owner), inspect.isfunction):
            is_block = inspect.isasyncgenfunction(getattr(function, "__wrapped__", None))
            if not name.startswith("_") and (is_block or inspect.iscoroutinefunction(function)):
                method = _WatchedMethod(function, owner)
                functools.update_wrapper(method, getattr(owner, name))
                method.calls = self
                setattr(owner, name, method)
        return owner

    def add(self, call: str, result: Any) -> None:
        self.count += 1
        missing = "awaited" if inspect.iscoroutine(result) else "entered with `async with`"
        self._calls = [each for each in self._calls if not each.has_started]
        self._calls.append(_Call(result, _position(result), f"{call} was never {missing}"))

    def note_task(self, call: str) -> None:
        """Remember the task that runs a call, until it has ended well or its failure is read."""
        for task in list(self._tasks):
            if task.done() and not _has_unread_failure(task):
                self._tasks.pop(task, None)
        with contextlib.suppress(RuntimeError):  # no event loop runs
            if current := asyncio.current_task():
                self._tasks[current] = call

    def conclude(self) -> None:
        """Raise `Inconclusive` if a call has not started, or has failed without anybody noticing.

        Each is reported once.
        """
        unstarted = [call for call in self._calls if not call.has_started]
        self._calls = []
        for call in unstarted:
            if inspect.iscoroutine(call.result):
                call.result.close()  # or Python would warn about it during a later test
        lines = list(dict.fromkeys(call.problem for call in unstarted))
        if lines:
            lines.append("Such a call does nothing: await it, in an `async def` test.")
        if failures := self._take_failures():
            lines += [*failures, "Nobody has read that failure: await the task."]
        if lines:
            raise Inconclusive("\n".join(lines), "inconclusive")

    def _take_failures(self) -> list[str]:
        failed = [(task, call) for task, call in self._tasks.items() if _has_unread_failure(task)]
        return [f"{call} ran in a task that failed: {task.exception()!r}" for task, call in failed]

    def forget(self) -> None:
        self._calls = []
        self._tasks = {}
