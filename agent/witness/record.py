"""The witness record, the timing of a hold, and when the witness's vote counts.

The witness is a passive, versioned compare-and-swap register. A writer names the version that it
read, and of two writers that name the same version exactly one succeeds.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, Protocol

from protocol.names import (
    ClusterId,
    Incarnation,
    NodeName,
    View,
    ViewNumber,
    VoteConfig,
    Witness,
)
from protocol.schema import Schema

NO_HOLDER = Incarnation("")
"""The holder recorded in a released witness."""


@dataclass(frozen=True, slots=True)
class WitnessRecord:
    """One version of the witness's content.

    `view` and `index` are the newest view and vote configuration acknowledged with its vote. A disk
    witness also stores that configuration in `copy`; a file share witness only its index.
    """

    cluster: ClusterId
    index: int
    view: ViewNumber
    holder: Incarnation
    node: NodeName
    hold_s: float
    copy: VoteConfig | None = None


class WitnessStore(Protocol):
    """Shared storage for the record. Failures raise `protocol.errors` types."""

    def read(self) -> tuple[int, WitnessRecord | None]:
        """Return the newest version and its record. Version 0 means never written."""

    def write_if(self, version: int, record: WitnessRecord) -> bool:
        """Store `record` as `version + 1` if `version` is still the newest.

        False means that another node wrote just before or just after. In both cases, treat this
        write as failed.
        """


_SHAPES = Schema()
_RECORD = _SHAPES.serializer(WitnessRecord)


def pack_record(record: WitnessRecord) -> list[Any]:
    """Convert the record to plain data. Raises `ProtocolError` if it could not be read back."""
    plain: list[Any] = _RECORD.pack(record)
    return plain


def unpack_record(plain: Any) -> WitnessRecord:
    """Invert `pack_record`. Raises `ProtocolError` for malformed data."""
    record: WitnessRecord = _RECORD.unpack(plain)
    return record


def effective_record(
    cluster: ClusterId, record: WitnessRecord | None, witness: Witness
) -> WitnessRecord | None:
    """Return the record, or None if another cluster has released and stopped using the witness.

    Only a disk witness can show that, through its copy of the vote configuration.
    """
    if record is None or record.cluster == cluster or record.holder != NO_HOLDER:
        return record
    if record.copy is None:
        return record
    counted = record.copy.witness
    return record if counted is not None and counted.path == witness.path else None


# ---- duration of a hold, for the holder and for a contender


def usable_s(hold_s: float, drift_rate: float) -> float:
    """Return how long the holder may use the vote, on its clock, from the start of its write."""
    return hold_s * (1 - drift_rate) / (1 + drift_rate)


def expires_after_s(hold_s: float, drift_rate: float) -> float:
    """Return how long a contender must wait, on its clock, after it first saw the record.

    The holder started the write before anyone could see it, so by then all its lease grants have
    expired.
    """
    return hold_s * (1 + drift_rate) / (1 - drift_rate)


# ---- when the vote counts


def is_deciding_vote(votes: VoteConfig, supporters: Collection[NodeName]) -> bool:
    """Return whether `supporters` lack a quorum but would have one with the witness's vote."""
    if votes.witness is None:
        return False
    counted = sum(weight for node, weight in votes.votes if node in supporters)
    return counted < votes.needed <= counted + votes.witness_votes


def is_up_to_date(view: View, record: WitnessRecord) -> bool:
    """Return whether `view` is at least as new as anything the witness has acknowledged."""
    return view.number >= record.view and view.votes.index >= record.index


def may_vote_in(view: View | None, record: WitnessRecord) -> bool:
    """Return whether a holder with `view` may cast the witness's vote.

    The witness must have a vote in that view and must have acknowledged nothing newer.
    """
    return (
        view is not None
        and view.votes.witness is not None
        and view.votes.witness_votes > 0
        and is_up_to_date(view, record)
    )
