"""Actions and events of a post-copy migration."""

from dataclasses import dataclass

from protocol.messages import MissingPages, RoundRecord
from protocol.names import AttemptId, Epoch, NetworkName, VmName

# ---- Source actions


@dataclass(frozen=True, slots=True)
class OpenPostcopy:
    """Open the post-copy connection (S7), and keep reconnecting until the attempt is closed.

    Pages that are dirty now are not sent before the switchover, so the target may discard them at
    once. Completes with `DiscardBitmapReady` once connected, or with `PeerLost`. `rates`: the limit
    on each network in bytes per second; 0 means no limit. Up to `gap_pages` clean pages between
    two dirty ones are discarded too.
    """

    attempt: AttemptId
    rates: tuple[tuple[NetworkName, int], ...] = ()
    gap_pages: int = 0


@dataclass(frozen=True, slots=True)
class RescanDirty:
    """Find the pages dirtied while the target was discarding the first set (S7).

    Completes with `DiscardBitmapReady` for the new pages only, or with `SourceFailed`.
    """

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class SendLatePages:
    """Send the pages dirtied since the discard bitmap (S9), with the guest paused.

    They go first on the post-copy connection, and again after each reconnect. If there are more
    than `pages_max`, the target is told to discard them instead.
    """

    attempt: AttemptId
    round: int
    pages_max: int


@dataclass(frozen=True, slots=True)
class ServePages:
    """Report the post-copy connection's state and its changes (S14), until `PostcopyServed`.

    Page requests are served even before this action. From now on, a target that neither asks for
    pages nor confirms them for `PEER_TIMEOUT_S` counts as disconnected, and is dialled again.
    """

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class StopWorker:
    """Stop the worker and close the disks of a VM that has moved away, but keep its memory."""

    vm: VmName


# ---- Target actions


@dataclass(frozen=True, slots=True)
class DiscardPages:
    """Discard these pages from memory. They will be fetched after the switchover."""

    attempt: AttemptId
    first: int
    bitmap: bytes


@dataclass(frozen=True, slots=True)
class FinishDiscard:
    """Wait until all requested pages are discarded. Completes with `PagesDiscarded`.

    Late pages are accepted from then on, and end with `LatePagesArrived`.
    """

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class FetchPages:
    """Fetch all missing pages (S14), starting with those that the guest is blocked on.

    Reports `PostcopyConnected`, `PostcopyDisconnected` and `FetchProgressed`, and completes with
    `PostcopyDone`.
    """

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class LoseVm:
    """Stop a VM that cannot continue, and report it as failed."""

    vm: VmName
    epoch: Epoch
    reason: str


PostcopySourceAction = OpenPostcopy | RescanDirty | SendLatePages | ServePages | StopWorker
PostcopyTargetAction = DiscardPages | FinishDiscard | FetchPages
PostcopyAction = PostcopySourceAction | PostcopyTargetAction

# ---- Events


@dataclass(frozen=True, slots=True)
class DiscardBitmapReady:
    """The pages known before the pause to be left for post-copy."""

    attempt: AttemptId
    parts: tuple[MissingPages, ...]


@dataclass(frozen=True, slots=True)
class PagesDiscarded:
    """The target has discarded `pages` pages. A `reason` means that discarding failed."""

    attempt: AttemptId
    pages: int
    reason: str = ""


@dataclass(frozen=True, slots=True)
class LatePagesArrived:
    """The late pages have arrived (S9). `pages` are missing; all others match the paused guest."""

    attempt: AttemptId
    pages: int


@dataclass(frozen=True, slots=True)
class PostcopyConnected:
    """The post-copy connection was established or re-established."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class PostcopyDisconnected:
    """The post-copy connection is down.

    `is_final`: the peer has aborted. `left_pages`: how many pages the target is still missing.
    """

    attempt: AttemptId
    reason: str
    is_final: bool = False
    left_pages: int = 0


@dataclass(frozen=True, slots=True)
class FetchProgressed:
    """Target: the figures so far. It is repeated at a fixed interval, also if no page arrives."""

    attempt: AttemptId
    left_pages: int
    record: RoundRecord
    has_long_wait: bool = False
    """The guest has been blocked on one page for `LONG_WAIT_S` or longer."""

    is_receiving: bool = False
    """Since the last report, pages have arrived in a batch that is not complete yet."""


@dataclass(frozen=True, slots=True)
class ServingProgressed:
    """Source: a periodic count of the pages sent since the pause, and of those that are left."""

    attempt: AttemptId
    sent_pages: int
    remaining_pages: int


@dataclass(frozen=True, slots=True)
class PostcopyServed:
    """Source: the target has all pages. `record` describes what was sent."""

    attempt: AttemptId
    record: RoundRecord


@dataclass(frozen=True, slots=True)
class PostcopyDone:
    """Target: all pages have arrived."""

    attempt: AttemptId
    digest: bytes = b""
    """The digest of the pages as they were installed, if `Reserve` asked for it."""

    stale_pages: int = 0
    """The pages that could not be installed, because others were in their place."""

    record: RoundRecord | None = None


@dataclass(frozen=True, slots=True)
class PeerLeft:
    """The peer's incarnation is not in this node's current view."""

    reason: str


@dataclass(frozen=True, slots=True)
class Superseded:
    """The VM is being started under a newer epoch than the attempt's."""


AfterCommit = (
    PostcopyConnected
    | PostcopyDisconnected
    | FetchProgressed
    | ServingProgressed
    | PostcopyServed
    | PostcopyDone
    | PeerLeft
    | Superseded
)
PostcopySourceEvent = (
    DiscardBitmapReady
    | PostcopyConnected
    | PostcopyDisconnected
    | ServingProgressed
    | PostcopyServed
    | PeerLeft
    | Superseded
)
PostcopyTargetEvent = (
    PagesDiscarded
    | LatePagesArrived
    | PostcopyConnected
    | PostcopyDisconnected
    | FetchProgressed
    | PostcopyDone
    | PeerLeft
    | Superseded
)
PostcopyEvent = (
    DiscardBitmapReady
    | PagesDiscarded
    | LatePagesArrived
    | PostcopyConnected
    | PostcopyDisconnected
    | FetchProgressed
    | ServingProgressed
    | PostcopyServed
    | PostcopyDone
)
