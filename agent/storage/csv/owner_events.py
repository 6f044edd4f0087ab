"""Events and actions of the CSV owner state machine."""

from dataclasses import dataclass

from protocol.disks import FenceTarget, RegistrationKey
from protocol.names import Incarnation, VolumeName

# ---- events


@dataclass(frozen=True, slots=True)
class OwnOrdered:
    """The coordinator assigned the disk to this node, or repeated the order.

    `volume` is empty if the disk has none. `is_private` means that only this node uses the volume
    while it owns the disk.
    """

    volume: VolumeName
    is_private: bool = False


@dataclass(frozen=True, slots=True)
class ReservationRead:
    """The reservation's holder and all registered keys."""

    holder: RegistrationKey | None
    keys: tuple[RegistrationKey, ...]


@dataclass(frozen=True, slots=True)
class Reserved:
    """The disk is now reserved by a legitimate holder."""


@dataclass(frozen=True, slots=True)
class Mounted:
    """The volume is mounted at this epoch. `holders` have grants from earlier mounts."""

    holders: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Faulted:
    """An operation failed, and any mount is now unusable.

    `is_refusal` means that the disk's content was rejected. Otherwise writes may still be in
    flight, and this node's keys must be removed before the next owner takes over.
    """

    reason: str
    is_refusal: bool = False


@dataclass(frozen=True, slots=True)
class ReleaseOrdered:
    """The coordinator ordered a release. `clear` means that the disk leaves the cluster."""

    clear: bool


@dataclass(frozen=True, slots=True)
class Quiesced:
    """All admitted requests have ended, and their writes are on stable storage."""


@dataclass(frozen=True, slots=True)
class Unmounted:
    """The volume was unmounted cleanly."""


@dataclass(frozen=True, slots=True)
class ClientAttached:
    incarnation: Incarnation


@dataclass(frozen=True, slots=True)
class RedirectRequested:
    """A client requested redirected I/O. `token` identifies the request."""

    incarnation: Incarnation
    generation: int
    token: int


@dataclass(frozen=True, slots=True)
class DirectRequested:
    incarnation: Incarnation
    token: int


@dataclass(frozen=True, slots=True)
class KeysRemoved:
    """The incarnation's keys up to `generation` are gone, and their commands aborted."""

    incarnation: Incarnation
    generation: int
    token: int


@dataclass(frozen=True, slots=True)
class KeyRemovalFailed:
    """The keys could not be removed. The client may retry."""

    incarnation: Incarnation
    token: int
    reason: str


@dataclass(frozen=True, slots=True)
class FenceOrdered:
    """The coordinator ordered these incarnations fenced, each up to its key generation."""

    incarnations: tuple[FenceTarget, ...]


@dataclass(frozen=True, slots=True)
class FenceCompleted:
    """The keys of these incarnations, each up to its generation, are gone from the disk."""

    incarnations: tuple[FenceTarget, ...]


@dataclass(frozen=True, slots=True)
class MembersChanged:
    """This node adopted a view with these members."""

    members: frozenset[Incarnation]


OwnerEvent = (
    OwnOrdered
    | ReservationRead
    | Reserved
    | Mounted
    | Faulted
    | ReleaseOrdered
    | Quiesced
    | Unmounted
    | ClientAttached
    | RedirectRequested
    | DirectRequested
    | KeysRemoved
    | KeyRemovalFailed
    | FenceOrdered
    | FenceCompleted
    | MembersChanged
)

# ---- actions


@dataclass(frozen=True, slots=True)
class ReadReservation:
    """Read the reservation and the keys. Results in `ReservationRead` or `Faulted`."""


@dataclass(frozen=True, slots=True)
class Reserve:
    """Reserve as Write Exclusive, Registrants Only. Results in `Reserved` or `Faulted`."""


@dataclass(frozen=True, slots=True)
class PreemptReservation:
    """PREEMPT AND ABORT the holder's key. Results in `Reserved` or `Faulted`."""

    holder: RegistrationKey


@dataclass(frozen=True, slots=True)
class Mount:
    """Replay the journal and write the epoch. Results in `Mounted` or `Faulted`."""


@dataclass(frozen=True, slots=True)
class RemoveKeys:
    """PREEMPT AND ABORT a client's keys. Results in `KeysRemoved` or `KeyRemovalFailed`."""

    incarnation: Incarnation
    generation: int
    token: int


@dataclass(frozen=True, slots=True)
class Quiesce:
    """Stop admitting requests, drain them and flush. Results in `Quiesced` or `Faulted`."""


@dataclass(frozen=True, slots=True)
class Unmount:
    """Unmount; `clear` also removes all keys and the reservation.

    Results in `Unmounted` or `Faulted`.
    """

    clear: bool


@dataclass(frozen=True, slots=True)
class RevokeGrants:
    """Revoke all grants of a holder that can no longer write."""

    holder: str


@dataclass(frozen=True, slots=True)
class ReplyToClient:
    """Reply to the request `token`. An empty `reason` means success."""

    token: int
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DropClient:
    """Disconnect this client."""

    incarnation: Incarnation
    reason: str


@dataclass(frozen=True, slots=True)
class ReportAcquired:
    """Report the result of acquiring. With an empty `reason`, the disk is owned and served."""

    reason: str = ""


@dataclass(frozen=True, slots=True)
class ReportReleased:
    """Report that the disk is no longer owned or served."""

    is_clean: bool
    reason: str = ""


OwnerAction = (
    ReadReservation
    | Reserve
    | PreemptReservation
    | Mount
    | RemoveKeys
    | Quiesce
    | Unmount
    | RevokeGrants
    | ReplyToClient
    | DropClient
    | ReportAcquired
    | ReportReleased
)


@dataclass(frozen=True, slots=True)
class Denied:
    """Why a client's request is denied. Both fields are sent to the client."""

    code: str
    reason: str
