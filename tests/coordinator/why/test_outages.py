"""An outage of a Linux guest lasts until the guest is ready."""

import pytest

from coordinator.why.outages import last_outage
from protocol.event_ids import EventId

FAILED = EventId.RESOURCE_FAILED
ONLINE = EventId.GROUP_ONLINE
READY = EventId.GUEST_READY
STARTING = EventId.GROUP_COMING_ONLINE
FULL = EventId.DISK_SPACE_EXHAUSTED
ROOM = EventId.DISK_SPACE_AVAILABLE


@pytest.mark.parametrize(
    ("ids", "is_booting", "began_at", "until", "omits_boot"),
    [
        ([FAILED, ONLINE, READY, READY], False, 0, 2, False),
        ([FAILED, ONLINE], True, 0, None, False),
        ([FAILED, ONLINE, FAILED, ONLINE], False, 2, 3, True),
        ([READY, FAILED, ONLINE, FAILED, ONLINE, READY], False, 1, 5, False),
        ([FAILED, STARTING, ONLINE, FULL], False, 3, None, False),
        ([FAILED, STARTING, FULL, ONLINE], False, 0, None, False),
        ([READY, FULL, ROOM], False, 1, 2, False),
        ([READY, FAILED, STARTING, ONLINE, FULL, ROOM, READY], False, 1, 6, False),
    ],
    ids=[
        "ready",
        "still booting",
        "never reports",
        "fails while it boots",
        "paused after its start",
        "paused before it is online",
        "paused and resumed",
        "paused while it boots",
    ],
)
def test_end_of_outage(ids, is_booting, began_at, until, omits_boot):
    outage = last_outage([{"id": id_, "at": at} for at, id_ in enumerate(ids)], is_booting)

    assert outage.began_at == began_at
    assert outage.until == until
    assert outage.omits_boot == omits_boot
