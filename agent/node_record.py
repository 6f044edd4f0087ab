"""What a node keeps on its own disk, from one life to the next."""

from dataclasses import dataclass

from protocol.installation import Installation
from protocol.names import ClusterId, Term, Timing, ViewNumber, VoteConfig


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """Where it belongs, the newest authority it has seen, and how it is set up."""

    cluster: ClusterId | None = None
    highest_term: Term = Term(0)
    view: ViewNumber = ViewNumber(0)
    votes: VoteConfig | None = None
    timing: Timing = Timing()
    outlast_s: float = 0.0
    """How long the next life has to wait until every promise of this one has run out, where that is
    longer than `timing` says: promises were made under slower clocks
    (`agent.membership.restart_wait`).
    """

    installation: Installation | None = None
    """None: as it was when the node was first started."""
