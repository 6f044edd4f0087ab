"""The test that test_linux_addresses.py runs, as a user would, where only loopback exists."""

import os
import re
import socket
import struct
from ipaddress import ip_address

import pytest

from hvlab import Inconclusive, Lab, NotSeen
from protocol.vm_switch import guest_address

TOPOLOGY = """
name: addresses
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB, switches: [external]}, node2: {memory: 1GiB}}
vms:
  db1: {guest: linux, memory: 128MiB, node: node1, ports: [6000, 6001, 6002]}
  db2: {guest: linux, memory: 128MiB, node: node2}
"""


def ask(address, request=b"PING\r\n"):
    with socket.create_connection(address, 60) as client:
        client.sendall(request)
        return client.recv(9999).decode()


async def test_addresses():
    fabric = os.environ["FABRIC"]
    with socket.create_server(("0.0.0.0", 8080)):  # only loopback exists here
        await check_lab(fabric)


async def check_lab(fabric):
    async with Lab(topology=TOPOLOGY, fabric=fabric, relay=fabric == "loopback") as lab:
        first = await lab.wait_for_port("db1", 6379)
        second = await lab.wait_for_port("db2", 6379)
        assert ip_address(first[0]).is_loopback
        if fabric == "loopback":
            await check_no_address_leaves_the_machine(lab)
            await check_one_address(lab, first, second)
            await check_announced_address(lab, first[0], second[0])
            await check_bound_servers(lab)
            await check_port_of_the_host(lab)
            await check_open_connection_outlasts_isolation(lab, first)
            check_dropped_request_is_a_verdict(lab, first)
        await check_multicast_and_routes(lab)
        await check_probes(lab)


async def check_no_address_leaves_the_machine(lab):
    """Takes every address from what hvlab shows of a guest, and from what its programs can see."""

    async def has_reported(_):
        return (await lab.run("vm", "show", "db1"))["guest_addresses"]

    await lab.expect(has_reported, within_s=60)
    row = await lab.run("vm", "show", "db1")
    source_towards = "ip route get {} | sed -n 's/.* src //p'"
    commands = (
        "hostname -i",
        "cat /etc/hosts",
        "ip -4 -o address",
        source_towards.format("192.0.2.1"),
        source_towards.format((await lab.run("vm", "show", "db2"))["address"]),
    )
    seen = (await lab.ssh("db1", "; ".join(commands))).stdout
    addresses = set(re.findall(r"\b\d+\.\d+\.\d+\.\d+\b", f"{row} {seen}"))

    assert row["guest_addresses"] == [row["address"]]
    assert [address for address in addresses if not ip_address(address).is_loopback] == []


async def check_one_address(lab, first, second):
    command = f"redis-cli -h {first[0]} client info"
    assert f" addr={second[0]}:" in (await lab.ssh("db2", command)).stdout
    async with await lab.fault("partition", "db1 db2"):
        assert not (await lab.ssh("db2", f"timeout 3 {command}; true")).stdout


async def check_announced_address(lab, first, second):
    assert (await lab.run("vm", "show", "db1"))["guest_addresses"] == [first]
    assert (await lab.ssh("db1", "hostname -i")).stdout.split() == [first]
    between_guests = (await lab.ssh("db2", "redis-cli -h db1 client info")).stdout
    assert f" addr={second}:" in between_guests
    assert f" laddr={first}:" in between_guests
    assert f" laddr={first}:" in ask((first, 6379), b"CLIENT INFO\r\n")


async def check_bound_servers(lab):
    outer = (await lab.run("vm", "show", "db1"))["address"]
    inner = guest_address(outer)
    for port, address in {6002: "127.0.0.1", 6000: outer, 6001: inner}.items():
        await lab.ssh("db1", f"httpd -h /www -p {address}:{port}")

    for port in (6000, 6001):
        assert "200 OK" in ask(await lab.wait_for_port("db1", port), b"GET / HTTP/1.0\r\n\r\n")


async def check_port_of_the_host(lab):
    endpoint = await lab.wait_for_port("db1", 80)
    assert endpoint[1] != 8080
    assert "200 OK" in ask(endpoint, b"GET / HTTP/1.0\r\n\r\n")

    await lab.create_vm("web", "64MiB", workload="service", switch="external")
    await lab.run("client", "web", "--protocol", "http", "--seconds", "0.2")
    host, _, port = (await lab.run("vm", "show", "web"))["ports"]["http"].partition(":")
    assert "200 OK" in ask((host, int(port)), b"GET / HTTP/1.0\r\n\r\n")


async def check_open_connection_outlasts_isolation(lab, address):
    with socket.create_connection(address, 60) as client:
        client.sendall(b"PING\r\n")
        assert client.recv(99) == b"+PONG\r\n"
        async with await lab.fault("isolate", "db1"):
            with pytest.raises(TimeoutError):
                socket.create_connection(address, 0.2)
        client.sendall(b"PING\r\n")
        assert client.recv(99) == b"+PONG\r\n"


async def check_multicast_and_routes(lab):
    answer_groups = "echo 0 >/proc/sys/net/ipv4/icmp_echo_ignore_broadcasts"
    await lab.ssh("db2", f"{answer_groups}; ip address add 192.0.2.9/32 dev eth0")
    for group in ("224.0.0.1", "255.255.255.255"):
        assert "bytes from" in (await lab.ssh("db1", f"ping -c 1 -W 30 {group}")).stdout

    fetch = "wget -qO- http://192.0.2.9/ 2>&1; true"
    assert "Network is unreachable" in (await lab.ssh("db1", fetch)).stdout
    await lab.ssh("db1", "ip route add 192.0.2.9 dev eth0")
    assert (await lab.ssh("db1", fetch)).stdout == "db2\n"


def check_dropped_request_is_a_verdict(lab, address):
    """A reset leaves no trace of a socket's owner, unless the lab has looked before it."""

    def abort_requests():
        for _ in range(20):
            with socket.create_connection(address) as client:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.sendall(b"PING\r\n")
        assert ask(address) == "+PONG\r\n"

    def judge_until_one_is_dropped():
        for _ in range(100):
            abort_requests()
            lab._lifetime.judge_test()

    with pytest.raises(Inconclusive, match="must stay connected"):
        judge_until_one_is_dropped()


async def check_probes(lab):
    async with await lab.fault("isolate", "db1"):
        address = await lab.wait_for_port("db1", 6379, within_s=60)
        # On other fabrics, this process connects to a forwarder. Either way, the fault is hit.
        with pytest.raises(TimeoutError), socket.create_connection(address, 1) as client:
            assert os.environ["FABRIC"] != "loopback"
            client.recv(1)
    assert ask(address) == "+PONG\r\n"

    async with await lab.fault("isolate", "node2"):
        with pytest.raises(NotSeen):
            await lab.wait_for_port("db2", 6379, within_s=0)

    await lab.ssh("db1", "redis-cli shutdown")
    with pytest.raises(NotSeen):
        await lab.wait_for_port("db1", 6379, within_s=0)

    listening = ["ssh", "http", *(("6000", "6001") if os.environ["FABRIC"] == "loopback" else ())]

    async def is_unlisted(_):
        return (await lab.run("vm", "show", "db1"))["listening"] == listening

    await lab.expect(is_unlisted, within_s=60)
