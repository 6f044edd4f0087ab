"""Negotiation of operational keys (RFC 7143 section 13).

Each side creates a `Negotiation` from its preferences. The initiator sends `offer()`, the target
passes it to `take` and returns the replies, and the initiator passes those to `take`. Both then
have matching `agreed` values. Keys that neither side mentions keep the standard's default.
"""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field

from protocol.iscsi.errors import BadNegotiation, BadText
from protocol.iscsi.text import read_number

SEGMENT_BYTES_MAX = (1 << 24) - 1
_ANSWERS = {"Reject", "Irrelevant", "NotUnderstood"}


class Rule(enum.Enum):
    """A key's result function: how the two sides' values combine."""

    LIST = "the first offered value that the other side supports"
    LEAST = "the smaller number"
    MOST = "the larger number"
    AND = "Yes if both say Yes"
    OR = "Yes if one says Yes"
    DECLARED = "each side declares its value"


@dataclass(frozen=True, slots=True)
class Key:
    rule: Rule
    default: str
    minimum: int = 0
    maximum: int = 0


KEYS: Mapping[str, Key] = {
    "HeaderDigest": Key(Rule.LIST, "None"),
    "DataDigest": Key(Rule.LIST, "None"),
    "MaxConnections": Key(Rule.LEAST, "1", 1, 65535),
    "InitialR2T": Key(Rule.OR, "Yes"),
    "ImmediateData": Key(Rule.AND, "Yes"),
    "MaxRecvDataSegmentLength": Key(Rule.DECLARED, "8192", 512, SEGMENT_BYTES_MAX),
    "MaxBurstLength": Key(Rule.LEAST, "262144", 512, SEGMENT_BYTES_MAX),
    "FirstBurstLength": Key(Rule.LEAST, "65536", 512, SEGMENT_BYTES_MAX),
    "DefaultTime2Wait": Key(Rule.MOST, "2", 0, 3600),
    "DefaultTime2Retain": Key(Rule.LEAST, "20", 0, 3600),
    "MaxOutstandingR2T": Key(Rule.LEAST, "1", 1, 65535),
    "DataPDUInOrder": Key(Rule.OR, "Yes"),
    "DataSequenceInOrder": Key(Rule.OR, "Yes"),
    "ErrorRecoveryLevel": Key(Rule.LEAST, "0", 0, 2),
    "TaskReporting": Key(Rule.LIST, "RFC3720"),
    "iSCSIProtocolLevel": Key(Rule.LEAST, "1", 0, 31),
    "IFMarker": Key(Rule.AND, "No"),
    "OFMarker": Key(Rule.AND, "No"),
}

DECLARATIONS = frozenset(
    {
        "InitiatorName",
        "InitiatorAlias",
        "TargetName",
        "TargetAlias",
        "TargetAddress",
        "TargetPortalGroupTag",
        "SessionType",
    }
)
"""Declarative keys, which get no reply. The login code reads them."""


@dataclass(frozen=True, slots=True)
class Preferences:
    """One side's preferred values, best first. The defaults suit error recovery level 0."""

    header_digest: tuple[str, ...] = ("None", "CRC32C")
    data_digest: tuple[str, ...] = ("None", "CRC32C")
    initial_r2t: bool = False
    immediate_data: bool = True
    receive_bytes_max: int = 256 << 10
    burst_bytes_max: int = 1 << 20
    first_burst_bytes_max: int = 256 << 10
    time_to_wait_s: int = 2
    time_to_retain_s: int = 0
    r2t_outstanding_max: int = 8

    def values(self) -> dict[str, str]:
        return {
            "HeaderDigest": ",".join(self.header_digest),
            "DataDigest": ",".join(self.data_digest),
            "InitialR2T": _yes_no(self.initial_r2t),
            "ImmediateData": _yes_no(self.immediate_data),
            "MaxRecvDataSegmentLength": str(self.receive_bytes_max),
            "MaxBurstLength": str(self.burst_bytes_max),
            "FirstBurstLength": str(min(self.first_burst_bytes_max, self.burst_bytes_max)),
            "MaxConnections": "1",
            "DefaultTime2Wait": str(self.time_to_wait_s),
            "DefaultTime2Retain": str(self.time_to_retain_s),
            "MaxOutstandingR2T": str(self.r2t_outstanding_max),
            "DataPDUInOrder": "Yes",
            "DataSequenceInOrder": "Yes",
            "ErrorRecoveryLevel": "0",
        }


@dataclass(frozen=True, slots=True)
class SessionParameters:
    """A session's negotiated parameters. `send_bytes_max` is the peer's maximum segment length."""

    header_digest: bool = False
    data_digest: bool = False
    initial_r2t: bool = True
    immediate_data: bool = True
    send_bytes_max: int = 8192
    receive_bytes_max: int = 8192
    burst_bytes_max: int = 262144
    first_burst_bytes_max: int = 65536
    r2t_outstanding_max: int = 1
    time_to_wait_s: int = 2
    time_to_retain_s: int = 20

    @property
    def immediate_bytes_max(self) -> int:
        """The most immediate data that this side may send with a write command."""
        return min(self.first_burst_bytes_max, self.send_bytes_max) if self.immediate_data else 0


@dataclass(slots=True)
class Negotiation:
    """One side of a negotiation. `take` raises `BadNegotiation` or `BadText`."""

    preferences: Preferences
    _local: dict[str, str] = field(init=False)
    _offered: set[str] = field(default_factory=set)
    _settled: dict[str, str] = field(default_factory=dict)
    _remote: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._local = self.preferences.values()

    def offer(self) -> list[tuple[str, str]]:
        """Return all preferences as an offer. Send it only once."""
        self._offered = set(self._local)
        return list(self._local.items())

    def declare(self) -> list[tuple[str, str]]:
        """Return this side's declarations, unless they were already sent."""
        key = "MaxRecvDataSegmentLength"
        if key in self._offered:
            return []
        self._offered.add(key)
        return [(key, self._local[key])]

    def take(self, pairs: list[tuple[str, str]]) -> list[tuple[str, str]]:
        """Process the peer's offers and answers, and return the replies to send."""
        replies = []
        for name, value in pairs:
            if name in DECLARATIONS:
                continue
            key = KEYS.get(name)
            if key is None:
                if value not in _ANSWERS:
                    replies.append((name, "NotUnderstood"))
            elif name in self._remote:
                raise BadNegotiation(f"{name} was negotiated twice")
            else:
                self._remote[name] = value
                reply = self._settle(name, key, value)
                if reply is not None:
                    replies.append((name, reply))
        return replies

    @property
    def awaited(self) -> frozenset[str]:
        """Keys that were offered but not yet answered."""
        declared = {"MaxRecvDataSegmentLength"}
        return frozenset(self._offered - self._remote.keys() - declared)

    @property
    def agreed(self) -> SessionParameters:
        burst = int(self._value("MaxBurstLength"))
        remote = self._remote.get("MaxRecvDataSegmentLength", "8192")
        return SessionParameters(
            header_digest=self._value("HeaderDigest") == "CRC32C",
            data_digest=self._value("DataDigest") == "CRC32C",
            initial_r2t=self._value("InitialR2T") == "Yes",
            immediate_data=self._value("ImmediateData") == "Yes",
            send_bytes_max=read_number("MaxRecvDataSegmentLength", remote, 0, SEGMENT_BYTES_MAX),
            receive_bytes_max=self.preferences.receive_bytes_max,
            burst_bytes_max=burst,
            first_burst_bytes_max=min(burst, int(self._value("FirstBurstLength"))),
            r2t_outstanding_max=int(self._value("MaxOutstandingR2T")),
            time_to_wait_s=int(self._value("DefaultTime2Wait")),
            time_to_retain_s=int(self._value("DefaultTime2Retain")),
        )

    def _value(self, name: str) -> str:
        return self._settled.get(name, KEYS[name].default)

    def _settle(self, name: str, key: Key, value: str) -> str | None:
        """Process one value. Return the reply if it was an offer."""
        if key.rule is Rule.DECLARED:
            read_number(name, value, key.minimum, key.maximum)
            return None
        if name in self._offered and value in _ANSWERS:
            if value == "Reject" and name in _REQUIRED_KEYS:
                raise BadNegotiation(f"the peer rejected {name}={self._local[name]}")
            return None  # the default applies
        result = combine_values(name, key, value, self._local.get(name, key.default))
        if name not in self._offered:
            if result is not None:
                self._settled[name] = result
            return result or "Reject"
        if result is None or result != _canonical(name, key, value):
            raise BadNegotiation(
                f"{name}={value[:40]} is not a valid answer to {self._local[name]}"
            )
        self._settled[name] = result
        return None


_REQUIRED_KEYS = {"HeaderDigest", "DataDigest"}


def combine_values(name: str, key: Key, remote: str, local: str) -> str | None:
    """Apply the key's result function. Return None if there is no common value."""
    if key.rule is Rule.LIST:
        own = local.split(",")
        return next((choice for choice in remote.split(",") if choice in own), None)
    if key.rule in (Rule.AND, Rule.OR):
        if remote not in ("Yes", "No"):
            raise BadText(f"{name}={remote[:40]} is neither Yes nor No")
        flags = (remote == "Yes", local == "Yes")
        return _yes_no(all(flags) if key.rule is Rule.AND else any(flags))
    number = read_number(name, remote, key.minimum, key.maximum)
    choose = min if key.rule is Rule.LEAST else max
    return str(choose(number, int(local)))


def _canonical(name: str, key: Key, value: str) -> str:
    if key.rule in (Rule.LEAST, Rule.MOST):
        return str(read_number(name, value, key.minimum, key.maximum))
    return value


def _yes_no(yes: bool) -> str:
    return "Yes" if yes else "No"
