"""Authentication failures between agents reach the status and the console."""

from console.model.banners import banners
from protocol.messages.rejections import PeersRejected, RejectedPeer
from tests.console.states import cluster_state
from tests.coordinator.driver import formed

REASON = "its cluster secret differs from that of a"


def report(world, *peers):
    agent = world.agents["a"]
    agent.send(PeersRejected(agent.incarnation, peers))
    world.drain()
    return world.core.snapshot().status["rejected_by_nodes"]


def test_unnamed_peer_is_named_by_its_addresses_and_has_one_row():
    world = formed()
    addresses = [
        at for _, at in world.core.snapshot().state.agents.by_node("b").hello.endpoint.addresses
    ]

    rows = report(world, *(RejectedPeer("", at, REASON, 2) for at in addresses))

    count = 2 * len(addresses)
    assert rows == [
        {"node": "a", "peer": "b", "address": addresses[0], "reason": REASON, "count": count}
    ]


def test_rejections_are_cleared_by_empty_report_or_disconnect():
    world, peer = formed(), RejectedPeer("c", "10.9.9.9", REASON, 1)

    assert report(world, peer)[0]["peer"] == "c"
    assert report(world) == []
    assert report(world, peer)
    world.disconnect("a")
    assert world.core.snapshot().status["rejected_by_nodes"] == []


def test_console_banner_names_both_sides_and_the_reason():
    rows = report(formed(), RejectedPeer("", "10.9.9.9", REASON, 3))

    (note,) = banners(cluster_state(rejected_by_nodes=rows))

    assert f"an agent at 10.9.9.9 (3 times, seen by a): {REASON}" in note.text
