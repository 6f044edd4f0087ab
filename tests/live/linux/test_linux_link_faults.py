"""Link faults between two Linux guests, whether they name the nodes or the VMs."""

import asyncio
import re
import signal
import socket
import uuid
from ipaddress import IPv4Network

import pytest
from pyroute2 import IPRoute

from agent.network.io.switch_link import connect_console
from lab.deploy.settling import api_of
from lab.net.fabric.switch_config import running_switch, socket_path
from lab.process.namespaces import run_in_namespace
from lab.process.procfs import send_signal
from protocol.vm_switch import Data, MessageReader, Watch, encode, guest_address
from tests.console.driver import ConsoleLab
from tests.live.wires import needs_rights
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = [needs_linux_guest, needs_program("ssh", "openssh-client"), pytest.mark.slow]

TOPOLOGY = """\
name: split
timing: {delay: 1s, threshold: 60}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  cluster: {subnet: 10.0.2.0/24}
nodes: {node1: , node2: , node3: }
vms:
  a: {guest: linux, memory: 128MiB, node: node1}
  b: {guest: linux, memory: 128MiB, node: node2}
"""
UP = {"loopback": ("--relay",), "netns": ("--fabric", "netns")}
FILE_BYTES = 2 << 20
PAYLOAD_SHARE = 1448 / 1514


class SplitLab(ConsoleLab):
    def ssh(self, vm, command):
        code, out, err = self.run("vm", "ssh", vm, "--timeout", "200", "--", command)
        assert code == 0, err
        return out

    def fault(self, words):
        return self.data("fault", *words.split())

    def reaches(self, tries=1):
        pings = f"for _ in $(seq {tries}); do ping -c 1 -W 1 b && break; done; true"
        return "bytes from" in self.ssh("a", pings)

    def type_in_b(self, command):
        """Run a command on the serial console, which no link fault affects."""
        address = self.data("vm", "show", "b")["address"]
        marker = uuid.uuid4().hex
        messages = MessageReader()
        output = ""
        with connect_console(socket_path(self.home.lab("split").state_dir)) as sock:
            sock.settimeout(60)
            line = f"\recho {marker}''A; {command}; echo {marker}''Z\r"
            sock.sendall(encode(Watch(address)) + encode(Data(line.encode())))
            while f"{marker}Z" not in output:
                received = sock.recv(65536)
                assert received, output
                for message in messages.feed(received):
                    if isinstance(message, Data):
                        output += message.payload.decode(errors="replace")
        return output.partition(f"{marker}A")[2]

    def pings_received(self):
        return int(re.search(r"Icmp: (\d+)", self.type_in_b("grep Icmp: /proc/net/snmp"))[1])

    def missed(self):
        return [row["id"] for row in self.fault("list")["missed"]]

    def move_b(self, node):
        if self.data("vm", "show", "b")["node"] != node:
            self.data("migrate", "b", "--to", node, apart=True)

    def round_trip_ms(self):
        return min(map(float, re.findall(r"time=([\d.]+)", self.ssh("a", "ping -c 20 -i 0.2 b"))))

    def download_bits_per_s(self):
        out = self.ssh("a", "time -f %e wget -q -O /dev/null http://b/file 2>&1")
        return FILE_BYTES * 8 / PAYLOAD_SHARE / float(out)


def forget_neighbours():
    with IPRoute() as kernel:
        for entry in list(kernel.get_neighbours(family=socket.AF_INET)):
            kernel.neigh("del", ifindex=entry["ifindex"], dst=entry.get("dst"))


@pytest.fixture(scope="module", params=["loopback", pytest.param("netns", marks=needs_rights)])
def running(request, tmp_path_factory):
    lab = SplitLab(tmp_path_factory.mktemp(request.param), TOPOLOGY)
    with lab.running(*UP[request.param]):
        lab.ssh("b", f"head -c {FILE_BYTES} /dev/zero >/www/file")
        yield lab
        assert "Traceback" not in lab.home.lab("split").log_path("vm-switch").read_text()


@pytest.fixture
def lab(running):
    running.move_b("node2")
    yield running
    running.fault("heal --all")


def test_partition_of_nodes_separates_their_guests(lab):
    lab.fault("partition node1,node3 node2 --network lan")
    assert not lab.reaches()

    lab.fault("heal --all")
    assert lab.reaches(tries=30)


def test_whole_link_cut_of_one_direction_leaves_the_other(lab):
    address = guest_address(lab.data("vm", "show", "b")["address"])
    # Nothing from b will arrive, and ARP would notice that within seconds. A broadcast needs none.
    broadcast = IPv4Network(re.search(r"10\.[\d.]+/\d+", lab.ssh("a", "ip route"))[0])[-1]
    before = lab.pings_received()
    cut = lab.fault("cut node2 --network lan --class client --direction out")["id"]

    many_pings = f"ping -c 40 -i 0.02 -s 1400 -W 1 {broadcast}"  # more than a stalled tunnel takes
    replies = lab.ssh("a", f"ping -c 1 -W 1 {address}; {many_pings}; true")

    assert f"bytes from {address}" not in replies
    assert lab.pings_received() >= before + 40
    assert cut not in lab.missed()


def test_whole_link_cut_leaves_the_guests_of_one_node_connected(lab):
    lab.move_b("node1")
    lab.fault("cut node1 --network lan")
    record = lab.home.lab("split")
    for host in (record.node("node1"), record.coordinators[0]):
        if host.namespace:  # as after a long cut
            run_in_namespace(host.namespace, forget_neighbours)

    assert "bytes from" in lab.type_in_b("ping -c 1 -W 20 a")
    assert lab.run("vm", "ssh", "b", "--timeout", "2", "--", "true")[0] != 0


def test_fault_outlasts_a_rename_but_not_its_vm(lab):
    create = ("vm", "create", "c", "--guest", "linux", "--memory", "128MiB", "--off")
    lab.data(*create)
    address = lab.data("vm", "show", "c")["address"]
    lab.fault("cut c --peer a")
    asyncio.run(api_of(lab.home.lab("split")).post("/vms/c/rename", {"name": "d"}))
    lab.data("vm", "start", "d")
    assert "bytes from" not in lab.ssh("d", "ping -c 1 -W 1 a; true")

    lab.data("vm", "stop", "d")
    lab.data("vm", "delete", "d")
    lab.data(*create)
    lab.data("vm", "start", "c")

    assert lab.data("vm", "show", "c")["address"] == address
    assert "bytes from" in lab.ssh("c", "ping -c 1 -W 20 a; true")


def test_partition_of_vms_outlasts_a_migration_and_a_new_switch(lab):
    unused = lab.fault("cut b --port 9")["id"]
    partition = lab.fault("partition a b")["id"]
    lab.move_b("node1")
    send_signal(running_switch(lab.home.lab("split").state_dir), signal.SIGKILL)
    lab.ssh("b", "true")

    assert not lab.reaches()
    assert partition not in lab.missed()
    assert unused in lab.missed()

    assert lab.fault("heal b")["remaining"] == []
    assert lab.reaches(tries=30)


@pytest.mark.parametrize(
    "links",
    [
        pytest.param(["a --peer b"], id="vms"),
        pytest.param(["b"], id="vm"),
        pytest.param([f"node1 --peer node{n} --class client" for n in (2, 3)], id="nodes"),
    ],
)
def test_delay_and_rate_agree_with_arithmetic_before_and_after_a_migration(lab, links):
    base_ms = lab.round_trip_ms()
    for link in links:
        lab.fault(f"slow {link} --delay 50ms --rate 2Mbit/s")

    for node in ("node2", "node3"):
        lab.move_b(node)
        added_ms = lab.round_trip_ms() - base_ms
        rate = lab.download_bits_per_s()
        print(f"b on {node}: {added_ms:.1f} ms more for a round trip, {rate / 1e6:.2f} Mbit/s")

        assert added_ms == pytest.approx(100, rel=0.15)
        assert 1.6e6 < rate <= 2e6
