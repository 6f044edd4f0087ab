"""A pre-copy whose connection breaks: what the machines want done so that it goes on, and what can
happen to it.
"""

from dataclasses import dataclass

from protocol.names import AttemptId, NetworkName

# ---- wanted


@dataclass(frozen=True, slots=True)
class Reconnect:
    """The source: close what is left of the connection, and connect again, over the networks in
    their order and `broken` last of all, until all streams stand or the attempt is closed.

    What of `round` is in the target's memory will not be sent again. Ends in Reconnected, or in
    PeerLost where the target lets it in no more.
    """

    attempt: AttemptId
    round: int
    broken: NetworkName


@dataclass(frozen=True, slots=True)
class AwaitSource:
    """The target: close what is left of the connection, so that nothing writes to the memory any
    more, and let the source in again. Ends in SourceReturned, if it comes.
    """

    attempt: AttemptId


# ---- happened


@dataclass(frozen=True, slots=True)
class CopyBroke:
    """The connection of a migration broke, or the other end closed it without a word; or, to the
    target, the source has come again because of that. Nothing more comes of it.
    """

    attempt: AttemptId
    reason: str


@dataclass(frozen=True, slots=True)
class Reconnected:
    """All streams to the target stand again, on `network`."""

    attempt: AttemptId
    network: NetworkName


@dataclass(frozen=True, slots=True)
class SourceReturned:
    """All streams of the source stand again; what comes on them first is the rest of `round`."""

    attempt: AttemptId
    round: int


ResumeEvent = CopyBroke | Reconnected | SourceReturned
