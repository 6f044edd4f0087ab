"""Slowing down and restoring links in network namespaces while they are in use."""

import time
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from lab.deploy.supervisor import start_lab, stop_lab
from lab.faults.wires.faults import build_cuts, build_slowdowns, cut, replace_all
from lab.net.fabric.layout import DEFAULT_PORTS, Layout
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home, LabRecord, read_record
from lab.process.namespaces import list_namespaces, run_in_namespace
from lab.process.procfs import is_running
from tests.live.wires import connected, needs_rights, wires
from tests.support.live.netns import PROGRAMS

pytestmark = [needs_rights, pytest.mark.slow]

WAIT_TIMEOUT_S = 20.0
PIECE_BYTES = 200_000


@pytest.fixture
async def lab(home: Home) -> AsyncIterator[LabRecord]:
    """Two idle nodes on an unimpaired link."""
    lab = await start_lab(wires(), home, NetnsFabric(), PROGRAMS)
    yield lab
    if read_record(lab.state_dir):
        await stop_lab(lab)


def layout(lab: LabRecord) -> Layout:
    return Layout(
        nodes={node.name: node.addresses for node in lab.nodes},
        coordinators={},
        api_addresses={},
        loop="",
        ports=DEFAULT_PORTS,
        namespaces={node.name: node.namespace for node in lab.nodes},
    )


def queues(lab: LabRecord) -> Any:
    """Return the kernel's queueing disciplines on the NIC of n1."""
    from pyroute2 import IPRoute

    def look() -> list[tuple[Any, Any]]:
        with IPRoute() as kernel:
            (wire,) = kernel.get_links(ifname="wire")
            kinds = [qdisc.get_attr("TCA_KIND") for qdisc in kernel.get_qdiscs(index=wire["index"])]
            return [wire.get_attr("IFLA_GSO_MAX_SIZE"), kinds]

    return run_in_namespace(lab.node("n1").namespace, look)


def until(seconds: Callable[[], float], below: float) -> None:
    """Retry a measurement: a busy host is sometimes slow, a delayed link is never fast."""
    give_up_at = time.monotonic() + WAIT_TIMEOUT_S
    while seconds() >= below:
        assert time.monotonic() < give_up_at, f"it never took less than {below} s"


async def test_connection_survives_adding_and_removing_link_slowdowns(
    lab: LabRecord,
) -> None:
    assert lab.relays == ()
    before = queues(lab)
    with connected(layout(lab), DEFAULT_PORTS.migration) as (sender, other):

        def there_and_back(size: int = 1) -> float:
            begun = time.perf_counter()
            sender.sendall(bytes(size))
            while size:
                size -= len(other.recv(size))
            other.sendall(b"!")
            assert sender.recv(1) == b"!"
            return time.perf_counter() - begun

        until(there_and_back, below=0.05)
        where = build_cuts(lab, "n1")
        cut(lab, build_slowdowns(lab, where, 0, 0.05))
        assert min(there_and_back() for _ in range(5)) >= 0.1
        cut(lab, build_slowdowns(lab, where, 1_000_000, 0))
        there_and_back(PIECE_BYTES)  # what may go at once after a pause has gone
        assert there_and_back(PIECE_BYTES) >= 0.1 + 0.8 * PIECE_BYTES / 1_000_000
        assert queues(lab) != before

        replace_all(lab, ())
        until(there_and_back, below=0.05)
        assert queues(lab) == before
    now = read_record(lab.state_dir)
    assert now is not None
    (relay,) = now.relays
    await stop_lab(lab)
    assert not is_running(relay.process)
    assert relay.namespace not in list_namespaces()
