"""Actions and events for resuming a pre-copy after its connection breaks."""

from dataclasses import dataclass

from protocol.names import AttemptId, NetworkName

# ---- Actions


@dataclass(frozen=True, slots=True)
class Reconnect:
    """Source: close the old streams and reconnect, trying the networks in order with `broken` last.

    Retries until all streams are connected or the attempt is closed. Pages of `round` that already
    reached the target are not sent again. Completes with `Reconnected`, or with `PeerLost` if the
    target rejects the connection.
    """

    attempt: AttemptId
    round: int
    broken: NetworkName


@dataclass(frozen=True, slots=True)
class AwaitSource:
    """Target: close the old streams so that nothing writes to memory, and accept the source again.

    Completes with `SourceReconnected` if the source returns.
    """

    attempt: AttemptId


# ---- Events


@dataclass(frozen=True, slots=True)
class ConnectionBroken:
    """The migration connection broke, or the peer closed it without a message.

    On the target this is also emitted if the source reconnects first. No further events come from
    the old connection.
    """

    attempt: AttemptId
    reason: str


@dataclass(frozen=True, slots=True)
class Reconnected:
    """All streams to the target are connected again, on `network`."""

    attempt: AttemptId
    network: NetworkName


@dataclass(frozen=True, slots=True)
class SourceReconnected:
    """All streams from the source are connected again and continue with the rest of `round`."""

    attempt: AttemptId
    round: int


ReconnectEvent = ConnectionBroken | Reconnected | SourceReconnected
