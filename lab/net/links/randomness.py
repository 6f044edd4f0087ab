"""Seeded random outcomes for packets, with one generator per traffic class and effect.

Every packet consumes one number from each generator of its class, whichever effects are enabled.
Loss is therefore independent of the other settings, and runs are reproducible.
"""

import random
from dataclasses import dataclass

from lab.net.links.impairment import Impairment
from lab.net.links.queues import Packet
from lab.topology.networks import TrafficClass

SEGMENT_BYTES = 1448
"""The TCP payload of one segment at an MTU of 1500."""


@dataclass(frozen=True, slots=True)
class PacketOutcome:
    """The random outcome for one packet."""

    is_lost: bool = False
    is_reordered: bool = False
    is_duplicated: bool = False
    flipped_bit: int | None = None
    jitter_factor: float = 0.0
    """The packet's position in the jitter range, from -1 to 1."""


class PacketRandomizer:
    """The random number generators for one direction of a link."""

    def __init__(self, seed: str) -> None:
        self._seed = seed
        self._streams: dict[TrafficClass, tuple[random.Random, ...]] = {}

    def draw(self, packet: Packet, impairment: Impairment) -> PacketOutcome:
        streams = self._streams.get(packet.kind)
        if streams is None:
            names = ("loss", "reorder", "duplicate", "corrupt", "bit", "jitter")
            seeds = [f"{self._seed}/{packet.kind.value}/{name}" for name in names]
            streams = self._streams[packet.kind] = tuple(map(random.Random, seeds))
        lost, reordered, duplicated, corrupt, bit, jitter = [stream.random() for stream in streams]
        loss = impairment.loss
        if packet.is_stream and loss:
            loss = 1 - (1 - loss) ** -(-packet.size_bytes // SEGMENT_BYTES)
        return PacketOutcome(
            lost < loss,
            reordered < impairment.reorder,
            duplicated < impairment.duplicate,
            int(bit * packet.size_bytes * 8) if corrupt < impairment.corrupt else None,
            2 * jitter - 1,
        )
