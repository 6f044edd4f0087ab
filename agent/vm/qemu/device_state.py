"""The layout of QEMU's device state in the last pages of the VM's memory.

The guest cannot address these pages. They are migrated, verified and saved like any others.

```text
byte  0  magic
      8  steps       milliseconds that the guest has run since it was started
     16  length      of the stream, in bytes
     24  checksum    XXH3-64 of the stream
     32  stream      QEMU's migration stream without the guest's RAM
```
"""

import struct
from dataclasses import dataclass

import xxhash

from protocol.errors import Refused
from protocol.names import DEVICE_STATE_BYTES

_MAGIC = b"hvlabqs1"
_HEADER = struct.Struct("<8sQQQ")
STREAM_BYTES_MAX = DEVICE_STATE_BYTES - _HEADER.size


@dataclass(frozen=True, slots=True)
class DeviceState:
    """The processor and devices of a stopped guest."""

    steps: int
    stream: bytes


def encode_state(state: DeviceState) -> bytes:
    """Serialise the state. Raises `Refused` if it does not fit."""
    length = len(state.stream)
    if length > STREAM_BYTES_MAX:
        raise Refused(
            f"QEMU's device state has {length} bytes, but there is room for {STREAM_BYTES_MAX}."
        )
    checksum = xxhash.xxh3_64_intdigest(state.stream)
    return _HEADER.pack(_MAGIC, state.steps, length, checksum) + state.stream


def decode_state(area: bytes | memoryview) -> DeviceState:
    """Parse the state at the start of `area`. Raises `Refused` if it is missing or damaged."""
    magic, steps, length, checksum = _HEADER.unpack_from(area)
    if magic != _MAGIC:
        raise Refused("The VM's memory contains no device state.")
    stream = bytes(area[_HEADER.size : _HEADER.size + length])
    if xxhash.xxh3_64_intdigest(stream) != checksum:
        raise Refused("The VM's device state is damaged: its checksum does not match.")
    return DeviceState(steps, stream)
