"""The switch finds the address that a guest announces, and leads the gateway's clients there."""

from ipaddress import IPv4Address

import pytest

from lab.net.vmswitch.forwarding import SYN, refusal_of, target_of, tcp_frame
from lab.net.vmswitch.guest_addresses import GuestAddresses
from lab.net.vmswitch.probes import answer_to_guest
from lab.net.vmswitch.translation import Translation

OUTER, INNER = IPv4Address("127.9.1.254"), IPv4Address("10.127.1.254")
MARKER, GATEWAY = IPv4Address("127.9.1.0"), IPv4Address("10.127.0.1")
ACK = 0x10


def resume(addresses, answered):
    addresses.on_attached(is_boot=False)
    for question in addresses.questions(IPv4Address("10.127.0.0"), bytes(6)):
        if target_of(question) in answered:
            addresses.on_reply(answer_to_guest(question))
    return addresses


def to_guest(address, flags):
    both = GATEWAY.packed + address.packed
    return tcp_frame(macs=bytes(12), addresses=both, ports=(40000, 80), numbers=(7, 0), flags=flags)


def from_guest(address, flags):
    both = address.packed + GATEWAY.packed
    return tcp_frame(macs=bytes(12), addresses=both, ports=(80, 40000), numbers=(3, 8), flags=flags)


@pytest.mark.parametrize(
    ("answered", "announced"),
    [({MARKER, OUTER, INNER}, OUTER), ({OUTER, INNER}, INNER), ({INNER}, INNER)],
    ids=["current", "saved-by-0.9.0", "saved-by-0.8.0"],
)
def test_resumed_guest_is_asked_until_it_answers(answered, announced):
    addresses = resume(GuestAddresses(str(OUTER)), answered=())
    assert addresses.questions(GATEWAY, bytes(6))

    resume(addresses, answered)

    assert addresses.announced == announced
    assert addresses.questions(GATEWAY, bytes(6)) == []


def test_checkpoint_of_an_earlier_release_brings_back_the_inner_address():
    addresses = resume(GuestAddresses(str(OUTER)), {MARKER, INNER})

    assert resume(addresses, {INNER}).reachable == (INNER,)


def test_custom_kernel_is_known_from_its_dhcp_request():
    addresses = GuestAddresses(str(OUTER))
    addresses.on_attached(is_boot=True)
    assert addresses.announced == OUTER

    addresses.on_dhcp_request(wants_outer=False)

    assert addresses.announced == INNER


def test_connection_goes_to_the_outer_address():
    translation = Translation(resume(GuestAddresses(str(OUTER)), {MARKER, INNER}))

    assert translation.to_guest(to_guest(INNER, SYN)) == to_guest(OUTER, SYN)
    assert translation.take_retry(from_guest(OUTER, SYN | ACK)) is None
    assert translation.to_gateway(from_guest(OUTER, SYN | ACK)) == from_guest(INNER, SYN | ACK)
    assert translation.to_guest(to_guest(INNER, ACK)) == to_guest(OUTER, ACK)
    assert translation.take_retry(refusal_of(to_guest(OUTER, ACK))) is None


def test_refused_connection_is_tried_once_at_the_inner_address():
    translation = Translation(resume(GuestAddresses(str(OUTER)), {MARKER, INNER}))
    syn = to_guest(INNER, SYN)

    assert translation.take_retry(refusal_of(translation.to_guest(syn))) == syn
    assert translation.to_guest(to_guest(INNER, ACK)) == to_guest(INNER, ACK)
    assert translation.take_retry(refusal_of(syn)) is None


def test_connection_to_a_guest_without_the_outer_address_is_unchanged():
    translation = Translation(resume(GuestAddresses(str(OUTER)), {INNER}))

    for flags in (SYN, ACK):
        assert translation.to_guest(to_guest(INNER, flags)) == to_guest(INNER, flags)
