"""The state of etcd's members, from probes of their endpoints."""

from coordinator.store.control_plane import EtcdMemberState as State
from coordinator.store.etcd_health import EtcdHealth, ListedMember


def probed(*results, urls=("first", "second")):
    health = EtcdHealth(urls)
    health.on_member_list([ListedMember(1, "e1", ("peer",), ("first", "second"))])
    for url, state in results:
        health.on_probe(url, state)
    return health


def state_of(health):
    (member,) = health.members()
    return member.state


def test_a_member_is_up_on_any_one_network():
    health = probed(*[("first", State.UNREACHABLE), ("second", State.UP)] * 3)

    assert state_of(health) is State.UP
    assert health.needs_probe("first")


def test_the_second_network_is_probed_only_while_the_first_is_silent():
    assert not probed(("first", State.UP)).needs_probe("second")
    assert probed(("first", State.UNREACHABLE)).needs_probe("second")


def test_a_member_fails_after_two_probes_and_on_all_networks():
    silent = [("first", State.UNREACHABLE), ("second", State.UNREACHABLE)]

    assert state_of(probed(*silent)) is State.UNKNOWN
    assert state_of(probed(silent[0], silent[0])) is State.UNKNOWN
    assert state_of(probed(*silent, *silent)) is State.UNREACHABLE


def test_an_election_is_no_failure_on_the_second_network_either():
    silent = [("first", State.UNREACHABLE)] * 3
    electing = ("second", State.NO_LEADER)

    assert state_of(probed(*silent, electing)) is State.UNKNOWN
    assert state_of(probed(*silent, electing, electing)) is State.NO_LEADER


def test_a_member_whose_endpoint_was_not_given_is_unknown():
    assert state_of(probed(("other", State.UP), urls=["other"])) is State.UNKNOWN
