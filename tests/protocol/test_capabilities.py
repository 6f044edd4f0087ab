"""Capabilities are named as Docker names them."""

import pytest

from protocol.capabilities import capabilities_with, parse_capabilities


def test_spellings_of_a_name_are_one_capability():
    names = parse_capabilities(["sys_time", "CAP_NET_ADMIN", "NET_ADMIN"])

    assert names == ("NET_ADMIN", "SYS_TIME")


@pytest.mark.parametrize("value", ["", "NET_ADMN", "NET_ADMIN,SYS_TIME", [12], [["ALL"]], {}])
def test_other_values_are_refused(value):
    with pytest.raises(ValueError, match="invalid capability"):
        parse_capabilities(value)


def test_added_capabilities_join_the_default_ones():
    added = set(capabilities_with(["NET_ADMIN", "CHOWN"])) ^ set(capabilities_with([]))

    assert added == {"CAP_NET_ADMIN"}


def test_all_are_those_of_the_guests_kernel():
    assert len(set(capabilities_with(parse_capabilities("all")))) == 41
