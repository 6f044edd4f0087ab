"""Lab errors and their exit codes.

The class names determine the `--json` error codes, so they are fixed.
"""

from protocol.client.errors import LabError as LabError


class TopologyError(LabError):
    """A topology is invalid. The message names the file, the line and the remedy."""

    exit_code = 2


class NotEmulated(TopologyError):
    """A topology has a value that hvlab cannot apply. The message names the key and the remedy."""


class UnknownFabric(LabError):
    """No fabric has this name. The message lists the valid ones."""

    exit_code = 2


class UnknownNode(LabError):
    """The lab has no node of this name. The message lists its nodes."""

    exit_code = 2


class NoSuchLab(LabError):
    """No lab has this name. The message lists the running labs."""

    exit_code = 3


class LabRunning(LabError):
    """A lab of this name is already running or starting."""


class LabOfOtherRelease(LabError):
    """The lab runs, and another release of hvlab has started it."""


class LabExists(LabError):
    """A stopped lab of this name exists, and starting a new one would destroy its data."""


class TopologyChanged(LabError):
    """A lab has not followed changes of its topology. The message lists them."""

    exit_code = 2


class CannotSave(LabError):
    """A lab was not stopped, because that would lose a VM's memory. The message says why."""


class StartFailed(LabError):
    """A process exited or timed out before it was ready.

    A new lab has been removed; a resumed one keeps its data.
    """
