"""The errors that a `Lab` raises. Each says whether the operation may still have happened."""

import re
from typing import Any, ClassVar


class LabError(Exception):
    """An operation on a lab failed. The message is one sentence that the user can act on."""

    definite: ClassVar[bool] = True
    """True if the operation had no effect and never will, so a retry is safe.

    If False, check first.
    """

    def __init__(self, sentence: str, code: str = "") -> None:
        super().__init__(sentence)
        self.code = code
        """A stable error code, such as `node-busy`. docs/reference/api.md lists the cluster's
        codes.
        """


class Refused(LabError):
    """The cluster or the command refused the operation. The message says why."""


class Failed(Refused):
    """The operation was accepted, and ended without the requested state or with lost memory."""

    definite = False


class Unreachable(LabError):
    """The lab or its API could not be reached."""


class Inconclusive(LabError):
    """The response was lost or timed out, so the operation may have happened.

    Also raised for an armed fault that never fired or a call that was never awaited, because the
    test then proves nothing.
    """

    definite = False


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
