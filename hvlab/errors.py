"""The errors that a `Lab` raises. Each says whether the operation may still have happened."""

import re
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
    "in_python_terms",
    "is_expected",
]

# Tracebacks and pickles name a class by its module, which must be one that users can import.
for _kind in (Failed, Inconclusive, LabError, Refused, Unreachable):
    _kind.__module__ = __name__


class NotSeen(AssertionError):
    """`Lab.expect` timed out, or `expect_always` failed. The message shows the last state."""


class Violated(AssertionError):
    """The checker has seen an invariant violated, such as by a VM that ran twice."""


def in_python_terms(error: LabError) -> LabError:
    """Reword the command-line options in an error as keyword arguments."""
    text = re.sub(r"hvlab up --relay\b", "relay=True", str(error))
    text = re.sub(r"(?:hvlab up )?--fabric (\w+)", r'fabric="\1"', text)
    text = re.sub(r"\s*\(?\b(?:[Ss]ee|[Tt]ry) '?hvlab [\w -]+--help'?\)?", " see help(Lab)", text)
    if "hvlab " not in text:  # any other command is to be typed as it stands
        text = re.sub(r"--(class|for)\b", r"\1_=", text)
        text = re.sub(
            r"(?<![\w-])--([a-z][a-z-]*)", lambda flag: f"{flag[1].replace('-', '_')}=", text
        )
    return type(error)(text, error.code)


def is_expected(failure: Any) -> bool:
    """As a module's `__tracebackhide__`, hide its frames from pytest unless hvlab has a bug."""
    return isinstance(getattr(failure, "value", None), LabError | NotSeen | Violated)
