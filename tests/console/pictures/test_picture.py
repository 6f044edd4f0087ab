"""The picture of the cluster."""

from console.live.faults import ActiveFault, Target, TargetKind
from console.live.picture import render
from coordinator.migration.migrate_request import MigrateVm
from protocol.messages import RouteReport, RoutesReported
from protocol.names import Verify
from tests.console.pictures.api_data import (
    picture_data,
    picture_fields,
    renamed,
    text_of,
    with_storage,
)
from tests.coordinator.builders import SQL, B
from tests.coordinator.driver import formed, with_vm
from tests.support.parsed_html import MARKUP, ParsedHtml


def migrating():
    world = with_vm(with_vm(formed()), "web01", "c")
    world["a"].requests_commit = False
    world.ask(MigrateVm(SQL, B, "", Verify.OFF))
    return with_storage(picture_fields(world))


def test_every_state_has_a_text_label():
    shown = text_of(render(picture_data(migrating())))

    for fragment in (
        "Node c: Up, 1 vote, has a lease, 1 VM",
        "web01: Online",
        "heartbeats with 2 of 2 nodes",
        "3 of 3 votes",
        "Held by a",
        "a on Volume1: direct I/O",
        "b on Volume1: redirected I/O through a",
        "Disk paths of b: 0 of 2 paths up",
        "→ b",
        "migration/1",
    ):
        assert fragment in shown


def test_a_lost_node_shows_with_its_vote_and_its_fault():
    world = formed()
    world.die("c")
    world.after(3)
    fault = ActiveFault("c", Target(TargetKind.NODE, "c"), "c is not running")

    shown = text_of(render(picture_data({**picture_fields(world), "faults": [fault]})))

    assert "c: vote missing" in shown
    assert "Node c: Down, 1 vote, not connected, 0 VMs, has an injected fault" in shown


def without_quorum(**heard):
    """Of seven nodes, those in `heard` wait for quorum and report routes to these others."""
    world = with_vm(formed("abcdefg"))
    world.die(*(node for node in "abcdefg" if node not in heard))
    world.after(10)
    world.connect(*heard)
    network = picture_fields(world)["networks"][0]["name"]
    for node, peers in heard.items():
        routes = (RouteReport(peer, network, peer in peers) for peer in "abcdefg" if peer != node)
        world[node].send(RoutesReported(world[node].incarnation, tuple(routes)))
    world.drain()
    return world


def shown_with_storage(world):
    return text_of(render(picture_data(with_storage(picture_fields(world)))))


def test_without_quorum_nodes_that_hear_each_other_are_named():
    shown = shown_with_storage(without_quorum(a="b", b="a", c=""))

    assert "a, b hear each other. c hears no other node." in shown
    assert "heartbeats with 1 of 6 nodes, none with c, d" in shown
    assert "Node a: Joining, 1 vote, waits for quorum" in shown


def test_nodes_that_hear_only_a_common_peer_are_not_said_to_hear_each_other():
    shown = shown_with_storage(without_quorum(a="b", b="ac", c="b"))

    assert "a, b hear each other. b, c hear each other. b hears a, c." in shown


def test_routes_that_a_waiting_node_does_not_repeat_are_not_shown():
    world = without_quorum(a="b", b="a")

    world.after(4)

    assert "No heartbeats reported by a, b." in shown_with_storage(world)


def test_without_quorum_no_volume_disk_or_vm_is_shown_as_working():
    shown = shown_with_storage(without_quorum(a="b", b="a"))

    assert "sql01: Unknown" in shown
    assert [word for word in ("direct", "online") if word in shown.lower()] == []


def test_picture_size_does_not_grow_with_the_vm_count():
    data = picture_fields(formed())

    def drawn(count):
        groups = [
            {"name": f"vm{n}", "owner": "abc"[n % 3], "state": "Online" if n else "Failed"}
            for n in range(count)
        ]
        return render(picture_data({**data, "status": {**data["status"], "groups": groups}}))

    assert ParsedHtml(drawn(2000)).structure == ParsedHtml(drawn(100)).structure
    assert {"1 failed", "666 online"} <= set(ParsedHtml(drawn(2000)).texts)


def test_markup_in_names_is_escaped():
    data = migrating()
    networks = [network["name"] for network in data["networks"]]
    names = ("a", "b", "c", "c1", "sql01", "web01", "Volume1", "quorum1", *networks)

    plain, marked = (
        ParsedHtml(render(picture_data(renamed(data, names, suffix)))) for suffix in ("x", MARKUP)
    )

    assert marked.structure == plain.structure
    assert marked.count(MARKUP) > len(names)


def test_a_node_that_cannot_join_is_cut_off():
    data = picture_fields(formed())
    *others, last = data["nodes"]
    data["nodes"] = [*others, {**last, "state": "Joining", "join_reason": "It hears nobody."}]

    assert "Node c: Cut off" in text_of(render(picture_data(data)))


def test_the_storage_network_is_shown_to_carry_iscsi():
    data = picture_fields(formed())
    network = {**data["networks"][0], "role": 0}
    data |= {"networks": [network], "san_networks": [network["name"]]}

    assert "iSCSI" in text_of(render(picture_data(data)))
