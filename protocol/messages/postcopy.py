"""Post-copy messages: the discard bitmap before switchover, and page requests after it.

A bitmap starts at page `first`, which is a multiple of 8. The most significant bit of each byte is
its first page. The bitmap of a large VM is split over several messages.
"""

from dataclasses import dataclass

from protocol.messages.reports import RoundRecord
from protocol.names import AttemptId, ClusterId, Epoch, Incarnation, VmName


@dataclass(frozen=True, slots=True)
class MissingPages:
    """Pages that will not be sent before switchover. Sent on the control stream (S7)."""

    attempt: AttemptId
    first: int
    bitmap: bytes


@dataclass(frozen=True, slots=True)
class DiscardRequest:
    """All pages dirty so far have been listed: discard them. Sent on the control stream (S7)."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class DiscardReply:
    """The target has discarded the listed pages; `pages` is their number.

    If `reason` is set, it cannot run with missing pages, and the source aborts.
    """

    attempt: AttemptId
    pages: int
    reason: str = ""


@dataclass(frozen=True, slots=True)
class PostcopyHello:
    """The first frame on the page request connection, with the credentials of `StreamHello`."""

    cluster: ClusterId
    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    source_incarnation: Incarnation
    target_incarnation: Incarnation
    token: str


@dataclass(frozen=True, slots=True)
class OutstandingPages:
    """The pages that the target still lacks while fetching (S14).

    Sent once per connection, after the commit. `is_last` marks the final part. An empty part that
    is not the last says that a slow batch is still arriving.
    """

    attempt: AttemptId
    first: int
    bitmap: bytes
    is_last: bool


@dataclass(frozen=True, slots=True)
class PageRequest:
    """The guest has faulted on these pages (S14). Send them before all others.

    Without pages, it acknowledges the next batch.
    """

    attempt: AttemptId
    pages: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class PagesComplete:
    """The target has all pages, which ends post-copy (S14).

    `record` has the times that the target measured, including all of the guest's waits.
    """

    attempt: AttemptId
    record: RoundRecord
