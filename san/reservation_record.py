"""The stored form of a unit's persistent reservation state, which survives a restart."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from protocol.errors import ClusterError
from protocol.scsi.persistent import Kind
from san.nexus import Nexus

FORMAT = 1


class BadRecord(ClusterError):
    """The record is unreadable. The unit must not be served as if it had no registrations."""

    definite = True


@dataclass(frozen=True, slots=True)
class ReservationRecord:
    """All registrations and the reservation. `number` increases with every change.

    `persists` is the APTPL bit of the last registration. If it is false, nothing is kept.
    """

    number: int = 0
    persists: bool = False
    registrations: tuple[tuple[Nexus, int], ...] = ()
    holder: Nexus | None = None
    kind: Kind | None = None


def write_record(record: ReservationRecord) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "number": record.number,
        "persists": record.persists,
        "registrations": [[*_encode_nexus(nexus), key] for nexus, key in record.registrations],
        "holder": _encode_nexus(record.holder) if record.holder else None,
        "kind": record.kind,
    }


def read_record(plain: Mapping[str, Any]) -> ReservationRecord:
    if plain.get("format") != FORMAT:
        raise BadRecord(
            f"The reservation record has format {plain.get('format')}; expected {FORMAT}."
        )
    try:
        holder, kind = plain["holder"], plain["kind"]
        record = ReservationRecord(
            number=int(plain["number"]),
            persists=bool(plain["persists"]),
            registrations=tuple(
                (Nexus(str(name), str(isid), int(port)), int(key))
                for name, isid, port, key in plain["registrations"]
            ),
            holder=Nexus(str(holder[0]), str(holder[1]), int(holder[2])) if holder else None,
            kind=Kind(kind) if kind is not None else None,
        )
    except (KeyError, TypeError, ValueError, IndexError) as error:
        raise BadRecord(f"The reservation record is incomplete: {error!r}.") from None
    _check(record)
    return record


def _check(record: ReservationRecord) -> None:
    """Validate the keys, and that a reservation has a registered holder unless all registrants hold
    it.
    """
    registered = dict(record.registrations)
    if any(not 0 < key < 1 << 64 for key in registered.values()):
        raise BadRecord("The reservation record has a key that is 0 or exceeds 64 bits.")
    holds = record.kind is not None and not record.kind.held_by_all
    if holds != (record.holder is not None) or (holds and record.holder not in registered):
        raise BadRecord("The reservation record names a holder that is not registered.")
    if record.kind is not None and not registered:
        raise BadRecord("The reservation record has a reservation without registrations.")


def _encode_nexus(nexus: Nexus) -> list[str | int]:
    return [nexus.initiator, nexus.isid, nexus.port]
