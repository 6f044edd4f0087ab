"""Link faults between two Linux guests, whether they name the nodes or the VMs."""

import re
import signal

import pytest

from lab.net.vmswitch.config import running_switch
from lab.process.procfs import send_signal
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
