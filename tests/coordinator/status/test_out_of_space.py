from coordinator.events import DiskSpaceMeasured
from tests.coordinator.driver import formed


def test_status_names_a_full_disk():
    world = formed()
    assert world.core.snapshot().status["out_of_space"] == []

    world.inbox.append(DiskSpaceMeasured("/state", 0))
    world.drain()

    (reason,) = world.core.snapshot().status["out_of_space"]
    assert "/state is full" in reason
