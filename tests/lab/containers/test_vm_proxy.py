import sys
from ipaddress import IPv4Address, IPv4Network

from lab.containers.vm_proxy import client_subnets

HEADER = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT  "


def route(subnet):
    network = IPv4Network(subnet)
    destination, mask = (
        f"{int.from_bytes(IPv4Address(address).packed, sys.byteorder):08X}"
        for address in (network.network_address, network.netmask)
    )
    return f"eth0\t{destination}\t00000000\t0001\t0\t0\t0\t{mask}\t0\t0\t0  "


def test_client_subnets_leave_out_the_operator_network_and_the_default_route():
    routes = map(route, ("0.0.0.0/0", "10.0.1.0/24", "10.199.77.0/24"))

    subnets = client_subnets("\n".join([HEADER, *routes]), "http://10.199.77.2:8480")

    assert subnets == [IPv4Network("10.0.1.0/24")]
