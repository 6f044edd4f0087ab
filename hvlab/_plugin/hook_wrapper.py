"""Declares a wrapper of a pytest hook, also for pluggy 1.0, which Debian 12 has with pytest 7.2."""

import functools
import inspect
from collections.abc import Callable, Generator
from typing import Any, TypeVar, cast

import pytest

Wrapper = TypeVar("Wrapper", bound=Callable[..., Generator[None, Any, Any]])


def hook_wrapper(wrapper: Wrapper) -> Wrapper:
    """As `pytest.hookimpl(wrapper=True)`, for a wrapper that passes the hook's result on."""
    if "wrapper" in inspect.signature(pytest.hookimpl).parameters:
        return pytest.hookimpl(wrapper=True)(wrapper)

    @functools.wraps(wrapper)
    def old_style(*arguments: object) -> Generator[None, Any, None]:
        steps = wrapper(*arguments)
        next(steps)
        outcome = yield
        try:
            if outcome.excinfo:
                steps.throw(outcome.excinfo[1])
            else:
                steps.send(outcome.get_result())
        except StopIteration:
            pass
        except BaseException as error:  # raising it here would skip the other plugins' wrappers
            outcome._excinfo = (type(error), error, error.__traceback__)

    vars(old_style)["__signature__"] = inspect.signature(wrapper)
    return cast(Wrapper, pytest.hookimpl(hookwrapper=True)(old_style))
