"""Real guests behind VLANs and private switches, changed while they run."""

import pytest

from agent.network.tcp_state import ECHO_PORT
from lab.net.clients.clients import connect
from lab.process.namespaces import run_in_namespace
from protocol.guest_ports import client_port
from tests.console.driver import ConsoleLab
from tests.live.cli import WITHIN_S
from tests.live.wires import needs_rights
from tests.support.needs import needs_linux_guest, needs_program

pytestmark = pytest.mark.slow

TOPOLOGY = """\
name: adapters
timing: {delay: 1s, threshold: 30}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {switches: [external, lab], switch_types: {lab: Private}}
  node2: {switches: [external]}
"""
SILENCE_S = 1.0


class AdapterLab(ConsoleLab):
    def connect(self, address, port):
        namespace = self.home.lab("adapters").coordinators[0].namespace
        client = run_in_namespace(namespace, lambda: connect(address, int(port)))
        client.settimeout(WITHIN_S)
        return client

    def adapter(self, vm, number, *options):
        self.data("vm", "set-adapter", vm, str(number), *options)

    def ssh(self, vm, command):
        code, out, err = self.run("vm", "ssh", vm, "--timeout", "200", "--", command)
        assert code == 0, err
        return out.split()


@pytest.fixture(params=["loopback", pytest.param("netns", marks=needs_rights)])
def lab(request, tmp_path):
    lab = AdapterLab(tmp_path, TOPOLOGY)
    with lab.running("--fabric", request.param):
        yield lab


def assert_silent_until(client, question, repair):
    """Check that a question is answered after `repair`, and not before."""
    client.sendall(question)
    client.settimeout(SILENCE_S)
    with pytest.raises(TimeoutError):
        client.recv(100)
    repair()
    client.settimeout(WITHIN_S)
    assert client.recv(100)


def test_service_is_silent_on_a_vlan_also_after_a_migration(lab):
    options = "--memory 4MiB --workload service --switch external --node node1"
    vm = lab.data("vm", "create", "web", *options.split(), apart=True)
    with lab.connect(
        vm["address"], client_port(ECHO_PORT) if vm["proxied"] else ECHO_PORT
    ) as client:
        client.sendall(b"one\n")
        assert client.recv(100)

        lab.adapter("web", 1, "--vlan-id", "7")
        assert "VLAN 7" in lab.run("why", "web")[1]
        lab.data("migrate", "web", apart=True)

        assert_silent_until(
            client, b"two\n", lambda: lab.adapter("web", 1, "--vlan-mode", "untagged")
        )


@needs_linux_guest
@needs_program("ssh", "openssh-client")
def test_linux_guests_reach_each_other_only_on_one_switch_and_vlan(lab):
    def reaches():
        return lab.ssh("a", "ping -c 1 -W 3 192.168.9.2 >/dev/null; echo $?") == ["0"]

    for number, vm in enumerate("ab", start=1):
        options = "--guest linux --memory 128MiB --node node1 --off"
        lab.data("vm", "create", vm, *options.split(), apart=True)
        lab.data("vm", "add-adapter", vm, "--switch", "lab")
        lab.adapter(vm, 1, "--static-mac", f"02:00:00:00:00:0{number}")
        lab.data("vm", "start", vm, apart=True)
        seen = lab.ssh(vm, "cat /sys/class/net/eth*/address")
        listed = lab.data("vm", "show", vm)["adapters"]
        assert [mac.replace(":", "").upper() for mac in seen] == [
            adapter["mac"] for adapter in listed
        ]
        lab.ssh(vm, f"ip link set eth1 up; ip address add 192.168.9.{number}/24 dev eth1")
    assert reaches()

    assert "'lab'" in lab.run("migrate", "b", "--to", "node2")[2]
    lab.data("switch", "create", "node2", "lab", "--type", "private")
    lab.data("migrate", "b", "--to", "node2", apart=True)
    assert not reaches()

    for vm, vlan in (("a", "10"), ("b", "20")):
        lab.adapter(vm, 2, "--switch", "external", "--vlan-id", vlan)
    assert not reaches()
    lab.adapter("b", 2, "--vlan-id", "10")
    assert reaches()

    with lab.connect(*lab.data("vm", "show", "a")["ports"]["redis"].split(":")) as client:
        client.sendall(b"PING\r\n")
        assert client.recv(100)
        lab.adapter("a", 1, "--no-switch")
        assert_silent_until(
            client, b"PING\r\n", lambda: lab.adapter("a", 1, "--switch", "external")
        )
