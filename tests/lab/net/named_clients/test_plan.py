"""The names and addresses of named clients."""

import pytest

from lab.common.errors import LabError
from lab.faults.roles import ROLES
from lab.net.fabric.switch_config import GuestNetwork
from lab.net.named_clients.holder import RESERVED_NAMES
from lab.net.named_clients.plan import address_pool, find_network, request_beside_vm

WEB = {"name": "web", "guest": "synthetic", "address": "10.0.1.254"}
DB = {"name": "my db", "guest": "linux", "address": "10.0.2.254"}


def network(name, subnet):
    return GuestNetwork(name=name, subnet=subnet, address="", behind="", port=0)


@pytest.mark.parametrize("name", ["", "a b", "a,b", "-a", "a-", "7", "ü", "a" * 64, "a\n"])
def test_name_must_be_a_host_name(name):
    with pytest.raises(LabError, match="invalid client name"):
        request_beside_vm(name, [DB])


@pytest.mark.parametrize("name", ["WEB", "my-db"])
def test_name_of_a_vm_is_refused(name):
    with pytest.raises(LabError, match="name of a VM"):
        request_beside_vm(name, [WEB, DB])


def test_every_role_of_a_fault_is_reserved():
    assert {role.partition(":")[0] for role in ROLES} <= set(RESERVED_NAMES)


@pytest.mark.parametrize(("vms", "named"), [([], None), ([WEB], None), ([WEB, DB], WEB)])
def test_network_without_a_linux_vm_is_refused(vms, named):
    with pytest.raises(LabError, match="--guest linux"):
        request_beside_vm("app", vms, named)


def test_client_is_on_the_network_of_the_linux_vm():
    networks = [network("first", "10.0.1.0/24"), network("second", "10.0.2.0/24")]

    assert find_network(request_beside_vm("app", [WEB, DB]), networks).name == "second"


def test_pool_leaves_out_the_addresses_of_hosts_and_vms():
    pool = address_pool(network("lan", "10.0.1.0/29"), {"10.0.1.1", "10.0.1.3"})

    assert pool == ["10.0.1.4", "10.0.1.2"]


def test_pool_of_the_loopback_fabric_has_no_address_of_a_guest():
    pool = address_pool(network("lan", "127.9.101.0/24"), ())

    assert pool[0] == "10.127.1.1"
    assert len(pool) == 64
