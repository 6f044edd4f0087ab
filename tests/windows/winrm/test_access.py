"""Basic credentials, and which link faults cut an endpoint off."""

import base64

import pytest

from lab.deploy.cluster import make_topology
from lab.net.fabric.cuts import Cut
from windows.winrm.access import is_cut_off, is_valid_basic, management_networks


@pytest.mark.parametrize(
    ("credentials", "is_valid"),
    [
        ("Administrator:secret", True),
        ("NODE1\\administrator:secret", True),
        (".\\Administrator:secret", True),
        ("node2\\Administrator:secret", False),
        ("Guest:secret", False),
        ("Administrator:Secret", False),
        ("Administrator:", False),
        ("Administrator", False),
        ("Administrator:sécret", False),
    ],
)
def test_basic_credentials(credentials, is_valid):
    token = base64.b64encode(credentials.encode()).decode()

    assert is_valid_basic(token, "node1", "secret") is is_valid


@pytest.mark.parametrize("token", ["", "!", "é"])
def test_token_that_is_not_base64_is_invalid(token):
    assert not is_valid_basic(token, "node1", "secret")


@pytest.mark.parametrize(
    ("fault", "cuts_off"),
    [
        ({}, True),
        ({"direction": "out"}, True),
        ({"port": 5985}, True),
        ({"host": "node2"}, False),
        ({"network": "migration"}, False),
        ({"peer": "node2"}, False),
        ({"kind": "heartbeat"}, False),
        ({"port": 6600}, False),
        ({"share": 0.5}, False),
        ({"delay_s": 0.1}, False),
    ],
    ids=str,
)
def test_endpoint_is_cut_with_the_client_network(fault, cuts_off):
    networks = management_networks(make_topology(2), "node1")
    cut = Cut(**{"host": "node1", "network": "management", **fault})

    assert is_cut_off("node1", networks, [cut]) is cuts_off


def test_one_of_two_client_networks_is_enough():
    assert not is_cut_off("node1", ("a", "b"), [Cut(host="node1", network="a")])
