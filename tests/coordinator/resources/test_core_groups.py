"""Cluster Group and Available Storage: their resources, owners and settings."""

import pytest

from coordinator.membership.evicting import EvictNode
from coordinator.membership.pauses import PauseNode
from coordinator.membership.stopping import StopNode
from coordinator.resources.control import FailResource, SetResource, SwitchResource
from coordinator.vms.group_operations import MoveGroup, SetGroup, StartGroup
from coordinator.vms.saving import StopGroup
from protocol.names import QuorumMode, Witness, WitnessKind
from protocol.windows.personalities import Personality
from tests.coordinator.driver import another, formed, with_vm
from tests.coordinator.operating import accepted, formed_as, group, placement, refusal, resource
from tests.coordinator.storage.clusters import DETECTED_S, clustered

CLUSTER, STORAGE = "Cluster Group", "Available Storage"
ADDRESS, NAME = "Cluster IP Address", "Cluster Name"


def test_core_groups_are_not_among_the_groups_of_vms():
    snapshot = with_vm(formed()).core.snapshot()

    assert [row["name"] for row in snapshot.groups] == ["sql01"]
    assert [row["name"] for row in snapshot.status["groups"]] == ["sql01"]
    assert [(row["name"], row["state"], row["type"]) for row in snapshot.core_groups()] == [
        (STORAGE, "Offline", "AvailableStorage"),
        (CLUSTER, "Online", "Cluster"),
    ]


def test_a_moved_cluster_group_keeps_its_owner_under_a_new_leader():
    world = formed()
    accepted(world, MoveGroup(CLUSTER, "c"))
    second = another(world)
    second.begin()
    second.connect()
    second.after(2)

    assert placement(second, CLUSTER) == ["Online@c"]
    assert resource(second, NAME)["owner"] == "c"


def test_the_cluster_group_fails_over_to_its_preferred_owner_and_does_not_return():
    world = formed()
    accepted(world, SetGroup(CLUSTER, (("PreferredOwners", ["C"]),)))
    world.die("a")
    world.after(DETECTED_S)
    assert placement(world, CLUSTER) == ["Online@c"]

    world["a"].restart()
    world.make_all_reachable()
    world.connect("a")
    world.after(DETECTED_S)
    assert (world.node("a")["state"], placement(world, CLUSTER)) == ("Up", ["Online@c"])


@pytest.mark.parametrize("request_", [PauseNode("a", True), StopNode("a"), EvictNode("a")])
def test_core_groups_leave_a_node_that_goes_out_of_service(request_):
    world = formed()
    world.ask(request_)
    world.after(DETECTED_S)

    assert placement(world, CLUSTER, STORAGE) == ["Online@b", "Offline@b"]


def test_pause_without_drain_keeps_core_group_and_refuses_moves_to_node():
    world = formed()
    accepted(world, PauseNode("a", False))
    accepted(world, PauseNode("b", False))

    assert placement(world, CLUSTER) == ["Online@a"]
    assert refusal(world, MoveGroup(CLUSTER, "b")).code == "node-paused"
    assert refusal(world, MoveGroup(CLUSTER, "a")).code == "same-node"
    assert accepted(world, MoveGroup(CLUSTER, None))["node"] == "c"


def test_moving_available_storage_brings_all_its_disks_to_one_node():
    world, _ = clustered()
    assert len({row["owner"] for row in group(world, STORAGE)["resources"]}) == 2

    accepted(world, MoveGroup(STORAGE, "c"))

    assert placement(world, STORAGE) == ["Online@c"]
    assert [disk["owner"] for disk in world.core.snapshot().disks] == ["c", "c"]


def test_cluster_name_depends_on_cluster_ip_address():
    world = formed()

    def states():
        return [resource(world, name)["state"] for name in (ADDRESS, NAME)]

    accepted(world, SwitchResource("cluster ip address", online=False))
    assert states() == ["Offline", "Offline"]
    accepted(world, SwitchResource(ADDRESS, online=True))
    assert (states(), group(world, CLUSTER)["state"]) == (["Online", "Offline"], "PartialOnline")
    accepted(world, StopGroup(CLUSTER))
    accepted(world, SwitchResource(NAME, online=True))
    assert states() == ["Online", "Online"]
    accepted(world, StopGroup(CLUSTER))
    accepted(world, StartGroup(CLUSTER))
    assert states() == ["Online", "Online"]


def test_the_witness_is_a_core_resource_that_cannot_be_stopped():
    share = Witness("w", WitnessKind("FileShare"), "/srv/share")
    world = formed_as(Personality.R2008, mode=QuorumMode("NodeAndFileShareMajority"), witness=share)
    world.after(2)

    witness = group(world, CLUSTER)["resources"][-1]
    assert (witness["name"], witness["core"]) == ("File Share Witness", True)
    assert (witness["parameters"], witness["state"]) == ({"SharePath": "/srv/share"}, "Failed")
    assert refusal(world, SwitchResource(witness["name"], online=False)).code == "quorum-resource"


def test_the_address_must_be_a_free_one_on_a_cluster_network():
    world = formed()
    default = resource(world, ADDRESS)["parameters"]["Address"]
    taken = next(iter(world.node("a")["addresses"].values()))
    for address in ("no address", "192.0.2.1", taken):
        assert refusal(world, SetResource(ADDRESS, (("Address", address),))).code == "bad-address"

    wanted = default.rpartition(".")[0] + ".50"
    accepted(world, SetResource(ADDRESS, (("address", wanted),)))
    assert world.core.snapshot().identity["address"] == wanted
    answer = refusal(world, SetResource(NAME, (("RestartAction", 1),)))
    assert answer.code == "read-only"
    assert answer.is_lab_limit


@pytest.mark.parametrize("name", [ADDRESS, NAME])
def test_core_resource_accepts_only_possible_owners_that_exclude_no_node(name):
    world = formed()

    def owners(*nodes):
        return SetResource(name, (("PossibleOwners", list(nodes)),))

    accepted(world, owners("C", "a", "b"))
    accepted(world, owners())
    answer = refusal(world, owners("a", "b", "B"))
    assert answer.code == "read-only"
    assert answer.is_lab_limit
    assert refusal(world, owners("a", "b", "x")).code == "unknown-node"
    assert resource(world, name)["possible_owners"] == ["a", "b", "c"]


def test_simulated_failure_of_a_core_resource_is_a_lab_limit():
    world = formed()

    assert refusal(world, FailResource(ADDRESS)).is_lab_limit
    assert not refusal(world, FailResource("nothing")).is_lab_limit
