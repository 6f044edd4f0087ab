"""The errors that a `Lab` raises. Each says whether the operation may still have happened."""

from typing import Any

from hvlab._shared import Failed, Inconclusive, LabError, Refused, Unreachable

__all__ = [
    "Failed",
    "Inconclusive",
    "LabError",
    "NotSeen",
    "Refused",
    "Unreachable",
    "Violated",
    "is_expected",
]

# Tracebacks and pickles name a class by its module, which must be one that users can import.
for _kind in (Failed, Inconclusive, LabError, Refused, Unreachable):
    _kind.__module__ = __name__


class NotSeen(AssertionError):
    """`Lab.expect` timed out, or `expect_always` failed. The message shows the last state."""


class Violated(AssertionError):
    """The checker has seen an invariant violated, such as by a VM that ran twice."""


def is_expected(failure: Any) -> bool:
    """As a module's `__tracebackhide__`, hide its frames from pytest unless hvlab has a bug."""
    return isinstance(getattr(failure, "value", None), LabError | NotSeen | Violated)
