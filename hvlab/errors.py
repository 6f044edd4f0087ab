"""What goes wrong between a test and a lab; each error says whether it may have been done."""

from typing import ClassVar


class LabError(Exception):
    """Something asked of a lab was not done; the text is one sentence that a person can act on."""

    definite: ClassVar[bool] = True
    """It had no effect and never will, so it may be asked again. False: look first."""

    def __init__(self, sentence: str, code: str = "") -> None:
        super().__init__(sentence)
        self.code = code
        """A stable word for scripts, such as `node-busy`; docs/reference/api.md has those of the
        cluster.
        """


class Refused(LabError):
    """The cluster, or the command, does not do that; it says why."""


class Unreachable(LabError):
    """Nobody was there who could be asked."""


class Inconclusive(LabError):
    """The answer was lost or never came: it may have been done."""

    definite = False


class NotSeen(AssertionError):
    """What a test expected of the cluster did not come in time; says what was there instead."""
