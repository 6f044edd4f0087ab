"""Messages on the proxy tunnel between a VM's network adapter and the lab's relay.

For each client both ends count the bytes that they have read, with end of stream as one more byte.
A new tunnel starts by exchanging these counts and retransmits the rest, so a broken tunnel loses no
stream data.
"""

from dataclasses import dataclass

from protocol.names import Epoch


@dataclass(frozen=True, slots=True)
class ClientOffset:
    """How many bytes the sender has read from a client's stream.

    The low 16 bits of `client` are the VM port that the client connected to.
    """

    client: int
    read_offset: int


@dataclass(frozen=True, slots=True)
class TunnelOpen:
    """The adapter's first message on a tunnel.

    The guest at `address` may run until `until_s` (CLOCK_BOOTTIME). `clients` lists all connections
    that it knows.
    """

    address: str
    epoch: Epoch
    until_s: float
    clients: tuple[ClientOffset, ...]


@dataclass(frozen=True, slots=True)
class TunnelRenew:
    """Extends the time until which the guest may run."""

    until_s: float


@dataclass(frozen=True, slots=True)
class TunnelResumed:
    """The relay's reply to `TunnelOpen`. Connections that are not listed have been closed."""

    clients: tuple[ClientOffset, ...]


@dataclass(frozen=True, slots=True)
class TunnelData:
    """A stream segment: `data` starts at `offset`, and `is_last` marks the end of the stream.

    `ack` is the number of bytes read in the opposite direction.
    """

    client: int
    offset: int
    ack: int
    data: bytes
    is_last: bool = False


@dataclass(frozen=True, slots=True)
class Datagram:
    """A UDP datagram between the guest and the client at `host` and `port`. Not retransmitted."""

    host: str
    port: int
    data: bytes
