"""Shared volume connections with a cluster secret."""

import asyncio
import contextlib

import pytest

from agent.storage.csv.client_events import OwnerLost, Placement
from agent.storage.csv.io.owner_link import RemoteLink
from agent.storage.csv.io.server import VolumeServer
from protocol import messages
from protocol.codec import encode_frame
from protocol.disks import VolumeMode
from tests.support.agent.csv_framing import DATA, Ends
from tests.support.auth import LoggingAuth, each_mismatch
from tests.support.protocol.auth_handshake import sessions

WRITE = messages.WriteFile(2, 7, 512, True, len(DATA))


async def attach(client, server):
    """Try to attach a disk that the server lacks. Return the error and the disks looked up."""
    events, asked = asyncio.Queue(), []
    listener = VolumeServer(asked.append, server)
    port = await listener.listen(["127.0.0.1"], 0)
    placement = Placement(1, "a-1", VolumeMode.DIRECT, (("127.0.0.1", "127.0.0.1", port),))
    link = asyncio.create_task(
        RemoteLink("c", "disk", "b-1", placement, events.put_nowait, client).run()
    )
    try:
        async with asyncio.timeout(30):
            while "timed out" in (lost := await events.get()).reason:
                assert isinstance(lost, OwnerLost)
        return lost.reason, asked
    finally:
        link.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await link
        await listener.close()


async def test_requests_and_replies_pass_with_the_same_secret():
    reason, asked = await attach(LoggingAuth("client"), LoggingAuth("server"))

    assert "does not own the disk" in reason
    assert set(asked) == {"disk"}


@each_mismatch
async def test_secret_mismatch_is_rejected_before_volume_lookup(
    client_secret, server_secret, client_logs, server_logs
):
    client, server = LoggingAuth("client", client_secret), LoggingAuth("server", server_secret)

    reason, asked = await attach(client, server)

    assert client_logs in reason
    assert client_logs in await client.only_reason()
    assert server_logs in await server.only_reason()
    assert asked == []


@pytest.mark.parametrize("slice_bytes", [7, 65536, 1 << 20])
@pytest.mark.parametrize("fault", ["altered", "replayed"])
def test_altered_or_replayed_file_data_is_not_delivered(slice_bytes, fault):
    ends, (sender, receiver) = Ends(), sessions()
    ends.wire.start(receiver)
    good = sender.seal(encode_frame(WRITE), [DATA]) + DATA
    done = sender.seal(encode_frame(messages.Done(1)))
    altered = sender.seal(encode_frame(WRITE), [DATA]) + DATA[:-1] + b"?"

    ends.feed(good + done + (good if fault == "replayed" else altered), slice_bytes)

    assert ends.received == [(WRITE, DATA), (messages.Done(1), None)]
    assert ends.closed
