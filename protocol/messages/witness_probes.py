"""Messages by which the coordinator learns whether the nodes can use a new witness."""

from dataclasses import dataclass

from protocol.messages.header import Header
from protocol.names import Witness


@dataclass(frozen=True, slots=True)
class ProbeWitness(Header):
    """Try the witness without acquiring it. The reply is `WitnessProbed`, with this `request`."""

    request: int
    witness: Witness


@dataclass(frozen=True, slots=True)
class WitnessProbed(Header):
    """`problem` says why the node cannot use the witness; empty if it can."""

    request: int
    problem: str
