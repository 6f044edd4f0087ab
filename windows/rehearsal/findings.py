"""What the judge finds: harm, the line that is to blame, and the kind of change that cures it."""

import enum
from dataclasses import dataclass
from pathlib import PurePath

from protocol.client.calls import Call
from windows.rehearsal.run import Place, describe_place


class Code(enum.StrEnum):
    """The gravest first."""

    OUTAGE = "outage"
    DATA_LOSS = "data-loss"
    FALSE_SUCCESS = "false-success"
    HANG = "hang"
    LEFT_CHANGED = "left-changed"


class Cure(enum.Enum):
    """A kind of change to a script. `advice` has the words for each."""

    STOP_ON_ERROR = enum.auto()
    EMPTY_NODE = enum.auto()
    MOVE_LIVE = enum.auto()
    DRAIN_LIVE = enum.auto()
    STOP_VMS_FIRST = enum.auto()
    CHECK_VOTES = enum.auto()
    ONE_NODE_AT_A_TIME = enum.auto()
    STOP_CLUSTER_FIRST = enum.auto()
    START_AGAIN = enum.auto()
    RETRY_START = enum.auto()
    KEEP_POWER_STATE = enum.auto()
    CHECK_USE = enum.auto()
    REMOVE_VM_FIRST = enum.auto()
    DELETE_LAST = enum.auto()
    KEEP_NEWEST = enum.auto()
    SKIP_INCOMPLETE = enum.auto()
    CHECK_RESULT = enum.auto()
    CORRECT_CALL = enum.auto()
    GO_ON = enum.auto()
    SET_DEADLINE = enum.auto()
    UNDO = enum.auto()
    RESUME_NODE = enum.auto()
    RUN_ELSEWHERE = enum.auto()
    REMEMBER_STATE = enum.auto()
    FINISH_EARLIER_RUN = enum.auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Harm:
    """One thing that is wrong in a run."""

    code: Code
    subject: str
    """What was harmed, in words that are the same in every lab."""

    text: str
    cure: Cure
    call: Call | None = None
    """The call that is to blame."""

    predicate: str = ""
    """What `text` says about a VM, if one sentence can say that about several."""


@dataclass(frozen=True, slots=True, kw_only=True)
class IgnoredError:
    """An error after which the script went on."""

    call: Call
    place: Place
    message: str
    came_later: bool = False
    """Whether the call returned without an error, and the work that it had started failed."""

    is_in_own_process: bool = False
    """Whether the call is known to be in no background job and no remote session."""

    @property
    def callers(self) -> list[str]:
        """The lines that called the function or the file of the call, such as `patch.ps1:3`."""
        return [PurePath(caller).name for caller in self.call.callers]

    @property
    def caught_at(self) -> str:
        return PurePath(self.call.caught_at).name

    def __str__(self) -> str:
        callers = "".join(f", called from {caller}" for caller in self.callers)
        return f"{self.call.cmdlet} at {describe_place(self.place)}{callers}: {self.message}"


Key = tuple[Code, Place]
CureKey = tuple[Cure, Place, str]
"""With the cmdlet whose error was ignored: each cmdlet of a pipeline needs its own -ErrorAction."""


@dataclass(frozen=True, slots=True)
class Finding:
    code: Code
    place: Place
    consequence: str
    cure: Cure = Cure.CHECK_RESULT
    ignored: IgnoredError | None = None
    node: str = ""
    """The node that the blamed call has acted on."""

    recovery: str = ""
    """Of an outage: whether and when its VMs ran again."""

    @property
    def key(self) -> Key:
        """Findings with the same key are one flaw of the script, in any case and any rehearsal."""
        return self.code, self.place

    @property
    def name(self) -> str:
        """The key as a user writes it, such as `outage@patch.ps1:2`."""
        return f"{self.code}@{self.place.name}"

    @property
    def cure_key(self) -> CureKey:
        """One edit of the script cures all findings that have this in common."""
        if self.cure is Cure.STOP_ON_ERROR and self.ignored is not None:
            return self.cure, self.ignored.place, self.ignored.call.cmdlet
        return self.cure, self.place, ""

    @property
    def is_warning(self) -> bool:
        return self.code is Code.LEFT_CHANGED
