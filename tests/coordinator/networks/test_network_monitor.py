"""Network faults are logged as events once, and only if they persist."""

from typing import Any

from protocol.names import NetworkName, NodeName
from tests.coordinator.builders import NETWORKS, TIMING
from tests.coordinator.driver import World, formed

CSV, COPY, LAN = (network.name for network in NETWORKS)
LASTING_S = TIMING.grant_s + 2 * TIMING.delay_s
OF_NETWORKS = {1125, 1126, 1127, 1128, 1129, 1130, 1592}


def cut(world: World, network: NetworkName, *pairs: str) -> None:
    for node, other in map(tuple, pairs):
        world[node].broken.add((NodeName(other), network))
        world[other].broken.add((NodeName(node), network))


def mend(world: World) -> None:
    for agent in world.agents.values():
        agent.broken.clear()


def logged_events(world: World) -> list[tuple[int, str, str | None]]:
    events: list[dict[str, Any]] = [
        dict(row.value or {}) for row in world.store.range("event/", limit=1000)
    ]
    return [(e["id"], e["level"], e["node"]) for e in events if e["id"] in OF_NETWORKS]


def test_interface_failure_and_recovery_are_each_logged_once() -> None:
    world = formed()
    cut(world, CSV, "ab", "ac")

    world.after(3 * LASTING_S)
    assert logged_events(world) == [(1127, "error", "a")]

    mend(world)
    world.after(LASTING_S)
    assert logged_events(world)[1:] == [(1125, "info", "a")]


def test_a_fault_that_cannot_be_located_partitions_the_network() -> None:
    world = formed()
    cut(world, CSV, "ab")
    world.after(LASTING_S)

    assert logged_events(world) == [
        (1126, "warning", "a"),
        (1126, "warning", "b"),
        (1129, "warning", None),
    ]


def test_network_down_and_up_are_logged() -> None:
    world = formed("ab")
    cut(world, CSV, "ab")
    world.after(LASTING_S)
    assert (1130, "error", None) in logged_events(world)

    mend(world)
    world.after(LASTING_S)
    assert logged_events(world)[-1] == (1128, "info", None)


def test_flapping_is_not_logged() -> None:
    world = formed()
    for _ in range(20):
        cut(world, CSV, "ab", "ac")
        world.after(TIMING.delay_s * 2)
        mend(world)
        world.after(TIMING.delay_s * 2)

    assert logged_events(world) == []


def test_node_death_logs_no_network_fault() -> None:
    world = formed()
    world.die("c")
    world.after(5 * LASTING_S)

    assert 1135 in world.events()
    assert logged_events(world) == []


def test_member_reconnect_after_long_gap_is_logged() -> None:
    world = formed()
    world.disconnect("c")
    world.after(3 * LASTING_S)
    assert logged_events(world) == []

    world.connect("c")
    world.after(LASTING_S)
    assert logged_events(world) == [(1592, "info", "c")]


def test_csv_traffic_moves_to_another_network_while_one_is_down() -> None:
    world = formed("ab")

    def carrying() -> list[str]:
        return [n["name"] for n in world.core.snapshot().networks if n["csv"]]

    assert carrying() == ["csv"]

    cut(world, CSV, "ab")
    world.after(TIMING.delay_s)
    assert carrying() == ["migration"]
    assert world.core.snapshot().migration["effective"] == ["management", "migration", "csv"]
    assert world.core.snapshot().migration["configured"] == ["migration", "management", "csv"]

    mend(world)
    world.after(TIMING.delay_s)
    assert carrying() == ["csv"]
