"""Carries the record of pages in use to the target, once, before the first batch of stream 1.

The source sends the number of runs and the runs. The target frees all its other pages, which
thereby become zero, and allocates the listed ones. It answers with `StreamAccepted`, or with
`Abandoned` if they do not fit. The first round then sends only pages in use.
"""

import socket
import struct
from collections.abc import Callable

from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_missing import punch_holes
from agent.memory.page_runs import RUN_BYTES, Runs, decode_runs, encode_runs, minus
from agent.migration.io import handshake
from agent.migration.stream.io.tls_asyncio import read_exactly, send_all
from protocol.errors import BadBatch, PeerUnreachable
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.messages import Abandoned, StreamAccepted

TIMEOUT_S = 60.0
"""Includes the time in which the target allocates the pages."""

_COUNT = struct.Struct("<I")


async def announce(sock: socket.socket, in_use: Runs) -> None:
    """Source: send the record and wait for the target to have room. Raises `ClusterError`."""
    try:
        async with timeouts.timeout(TIMEOUT_S):
            await send_all(sock, _COUNT.pack(len(in_use)) + encode_runs(in_use))
            answer = await handshake.receive_expected(
                sock,
                StreamAccepted | Abandoned,  # type: ignore[arg-type]
            )
    except OSError as error:
        reason = in_words(error) or f"timed out after {TIMEOUT_S:g} s"
        raise PeerUnreachable(f"could not tell the target the pages in use: {reason}") from error
    if isinstance(answer, Abandoned):
        raise handshake.ConnectionRejected(f"the target refused: {answer.reason}")


async def receive(sock: socket.socket, vm_pages: int) -> Runs:
    """Target: read the record. Raises `ClusterError` or `OSError`."""
    async with timeouts.timeout(TIMEOUT_S):
        (count,) = _COUNT.unpack(await read_exactly(sock, _COUNT.size))
        if count <= vm_pages:
            in_use = decode_runs(await read_exactly(sock, count * RUN_BYTES), vm_pages)
            if in_use is not None:
                return in_use
    raise BadBatch(f"the record of pages in use is invalid for a VM of {vm_pages} pages")


def apply(memory: VmMemory, in_use: Runs, is_wanted: Callable[[], bool]) -> None:
    """Target: make exactly these pages take memory. Blocks. Raises `NoMemory` or `OSError`."""
    punch_holes(memory.fd, minus(memory.in_use(), in_use))
    memory.populate(lambda _: is_wanted(), in_use)
