"""Runs the blocks of docs/how-to/run-across-machines.md on hosts that share no folder or clock."""

import asyncio
import contextlib
import math
import re
import shlex
import socket
import time

import psutil
import pytest

from cli.io.client import Client
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import AccessDenied, Credentials
from coordinator.store.io.etcd_members import list_members
from hvlab import Lab, Refused, Unreachable
from lab.common.polling import Poll, until
from lab.topology.topology import parse_topology
from protocol.errors import StoreError
from protocol.event_ids import EventId
from protocol.io.tls import client_context
from tests.live.cli import ROOT
from tests.live.machines import WITHIN_S, running_machines
from tests.live.wires import needs_rights
from tests.support.live.doc_commands import SH_BLOCK
from tests.support.needs import needs_program
from tests.support.tls_files import private_file

pytestmark = [needs_rights, needs_program("etcd", "etcd-server"), pytest.mark.slow]

PAGE = (ROOT / "docs/how-to/run-across-machines.md").read_text(encoding="utf-8")
TOPOLOGY = re.search(r"^```yaml\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)[1]
SSH_TEST = re.search(r"^```python\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)[1]
START, FORM, USE, RESTART, MAINTAIN, REPLACE, BACKUP, RESTORE = SH_BLOCK.findall(PAGE)
ENV = ". site/admin/env\n"
DAY_S = 86_400
DISTURBED = (EventId.NODE_REMOVED, EventId.GUESTS_PAUSED_WITHOUT_LEASE, EventId.DISK_STALLED)


@pytest.fixture
def machines(tmp_path):
    topology = parse_topology(TOPOLOGY)
    with running_machines(tmp_path) as machines:
        for number, network in enumerate(topology.networks.values()):
            machines.add_network(number, f"{network.subnet[100]}/24")
        for number, (name, host) in enumerate(topology.hosts.items()):
            machines.add_host(
                name, [f"{address}/24" for address in host.addresses], number * 40 * DAY_S
            )
        machines.run(f"printf %s {shlex.quote(TOPOLOGY)} > cluster.yaml")
        yield machines
        for name in topology.hosts:  # shown if the test has failed
            print(
                machines.run(f"ssh {name} 'tail -n 40 {name}/logs/*.log | cut -c-300'", check=False)
            )


async def open_etcd_without_certificate(folder):
    credentials = Credentials(tls=client_context(folder / "ca.pem"))
    await EtcdStore.open([f"https://10.0.1.{n}:2379" for n in (11, 12, 13)], "hvlab", credentials)


def command_line(process):
    with contextlib.suppress(psutil.NoSuchProcess):
        return process.cmdline()
    return []


class Operator:
    """Follows the page with one client, which watches the guest's count of writes throughout."""

    def __init__(self, machines, lab):
        self.machines = machines
        self.lab = lab
        self.api = Client(lab.api, timeout_s=WITHIN_S)
        self.written = 0

    async def watch_writes(self):
        """A guest that starts elsewhere reads its count from the disk, so it must never fall."""
        async for _ in Poll(math.inf, 0.5):
            with contextlib.suppress(Unreachable, Refused):
                steps = (await self.lab.state()).vms["books"].steps
                if steps:  # 0 until the guest has reported
                    assert steps >= self.written
                    self.written = steps

    async def run(self, script, check=True):
        output = await asyncio.to_thread(self.machines.run, ENV + script, check)
        print(f"{time.strftime('%X')} {script}\n{output}")  # shown if the test has failed
        return output

    async def until_status(self, holds):
        async for _ in Poll(WITHIN_S, 0.5):
            if holds(status := await self.api.get("/status")):
                return status
        raise AssertionError(f"the status is still {status}")

    async def until_writing(self, node=None):
        written = self.written

        def writes(cluster):
            books = cluster.vms["books"]
            return node in (None, books.node) and books.steps > written + 20

        return (await self.lab.expect(writes, WITHIN_S)).vms["books"]

    async def until_healthy(self):
        def is_healthy(status):
            parts = ("nodes", "networks", "groups", "volumes", "coordinators", "etcd_members")
            states = {row["state"] for part in parts for row in status[part]}
            is_whole = status["quorum"]["present"] == 3 and len(status["coordinators"]) == 3
            return is_whole and states == {"Up", "Online", "direct", "Leader", "Standby"}

        status = await self.until_status(is_healthy)
        assert status["no_spare"] == []
        await self.until_writing()
        return status

    @contextlib.asynccontextmanager
    async def disturbing_no_guest(self):
        last = (await self.lab.events())[-1].index
        yield
        await self.until_healthy()
        assert [event for event in await self.lab.events(after=last) if event.id in DISTURBED] == []

    async def lose_alpha(self):
        self.machines.switch_off("alpha")
        await self.until_writing("node2")
        await self.until_status(lambda status: status["coordinators"][0]["state"] == "Down")
        shown = await self.run("hvlab status")
        assert "etcd: e1 Unreachable, e2 Up, e3 Up" in shown
        assert "NO SPARE" in shown
        self.machines.set_cables("alpha", "up")
        self.machines.change_address("alpha", 0, "del", "10.0.1.11")
        assert "lacks the address 10.0.1.11" in await self.run(RESTART)
        await self.lab.expect(lambda cluster: cluster.nodes["node1"].state == "Up", WITHIN_S)
        self.machines.change_address("alpha", 0, "add", "10.0.1.11")
        await self.until_listening("10.0.1.11", 2379, 8480)

    async def until_listening(self, address, *ports):
        async def connects():
            with contextlib.suppress(OSError):
                for port in ports:
                    socket.create_connection((address, port), timeout=1).close()
                return True
            return None

        await until(f"{address} is not served", connects, WITHIN_S)

    async def maintain_beta(self):
        assert (await self.api.get("/quorum"))["witness"]["holder"] == "node2"
        async with self.disturbing_no_guest():
            await self.lab.migrate("books", to="node1")
            await self.api.post("/vms/books/migrate", {"to": "node2"})  # it arrives during the stop
            assert await self.run(MAINTAIN) == "beta stopped e2, c2, node2\n"
            outcomes = [row["outcome"] for row in await self.api.get("/attempts")]
            assert outcomes == ["completed"] * 4
            left = map(command_line, self.machines.processes("beta"))
            assert [words for words in left if "--state-dir" in words] == []
            await self.until_writing("node1")
            await self.run("ssh beta hvlab hosts start beta")
            assert (await self.lab.state()).nodes["node2"].state == "Up"

    async def lose_management_network(self):
        self.machines.set_network_cut(0, True)
        await self.until_status(
            lambda status: status["networks"][0]["state"] in ("Down", "Partitioned")
        )
        await self.until_writing()
        await self.run("hvlab migrate books --to node2")
        self.machines.set_network_cut(0, False)

    async def lose_beta_with_its_disk(self):
        self.machines.switch_off("beta")
        await self.until_writing("node1")
        await self.run("ssh beta rm -r beta; scp -r site/beta beta:")
        self.machines.set_cables("beta", "up")
        async with self.disturbing_no_guest():
            assert "hosts replace" in await self.run("ssh beta hvlab hosts start beta", check=False)
            assert "beta started e2, c2, node2" in await self.run(REPLACE)

    async def lose_gamma(self):
        self.machines.switch_off("gamma")
        await self.until_status(lambda status: status["coordinators"][2]["state"] == "Down")
        await self.lab.expect(lambda cluster: cluster.leader in ("c1", "c2") and cluster.has_quorum)
        self.machines.set_cables("gamma", "up")
        self.machines.change_address("gamma", 1, "del", "10.0.2.13")
        await self.run("ssh gamma hvlab hosts start gamma")
        await self.until_writing()
        self.machines.change_address("gamma", 1, "add", "10.0.2.13")
        await self.until_listening("10.0.2.13", 2379, 3260)

    async def kill_leader(self):
        before = await self.api.get("/status")
        hosts = parse_topology(TOPOLOGY).hosts
        (host,) = (name for name in hosts if before["leader"] in hosts[name].runs)
        async with self.disturbing_no_guest():
            for process in self.machines.processes(host):
                if "--leader-name" in command_line(process):
                    process.kill()
            await self.until_status(lambda status: status["term"] > before["term"])
        assert (await self.lab.state()).vms["books"].epoch == before["groups"][0]["epoch"]

    async def restore(self):
        await self.run(BACKUP)
        await self.run("hvlab vm create later --memory 4MiB")
        too_early = "ssh alpha hvlab hosts restore alpha cluster.bak --force"
        assert "while these run: node1, node2" in await self.run(too_early, check=False)
        await self.run(RESTORE)
        await self.until_healthy()
        # If the hosts stop so slowly that a node is removed, the witness has the newer database.
        ids = {event.id for event in await self.lab.events()}
        expected = ["books", "later"] if EventId.DATABASE_RESTORED in ids else ["books"]
        assert list((await self.lab.state()).vms) == expected

    async def run_ssh_test(self):
        script = f"printf %s {shlex.quote(SSH_TEST)} > test_books.py; python -m pytest -q"
        assert "1 passed" in await self.run(script)


async def operate(machines):
    async with Lab.connect() as lab, asyncio.TaskGroup() as group:
        operator = Operator(machines, lab)
        await operator.run(USE)
        (moved,) = await operator.api.get("/attempts")
        assert moved["outcome"] == "completed"
        assert moved["network"] == "migration"
        watcher = group.create_task(operator.watch_writes())
        await operator.until_healthy()
        for step in (
            operator.lose_alpha,
            operator.maintain_beta,
            operator.lose_management_network,
            operator.lose_beta_with_its_disk,
            operator.lose_gamma,
            operator.kill_leader,
            operator.restore,
            operator.run_ssh_test,
        ):
            await step()
            await operator.until_healthy()
        watcher.cancel()


def test_one_client_and_one_writing_guest_last_through_all_documented_steps(
    machines, tmp_path, monkeypatch
):
    assert "gamma started e3, san, c3" in machines.run(START)
    assert machines.run("ssh beta ls -d alpha beta site", check=False).count("No such file") == 2
    misplaced = machines.run("hvlab hosts start site/alpha", check=False)
    assert "does not have the address 10.0.1.11" in misplaced
    status = machines.run(FORM)
    assert "Cluster campus: quorum, 3 of 3 votes" in status
    assert "HANDSHAKE FAILED" not in status

    (tmp_path / "ca.pem").write_text(machines.run("cat site/admin/ca.pem"))
    monkeypatch.setenv("HVLAB_CA_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("HVLAB_TOKEN", machines.run("cat site/admin/api-token"))
    monkeypatch.setenv("HVLAB_API", machines.run(f"{ENV}echo $HVLAB_API").strip())
    with pytest.raises(AccessDenied, match="client certificate"):
        machines.in_workstation(lambda: asyncio.run(open_etcd_without_certificate(tmp_path)))

    machines.in_workstation(lambda: asyncio.run(operate(machines)))

    logs = machines.run('for host in alpha beta gamma; do ssh $host "cat $host/logs/*"; done')
    assert "Traceback" not in logs

    machines.run("ssh gamma 'hvlab hosts stop gamma --now; mv gamma/state/san unmounted'")
    assert "state/san/luns/" in machines.run("ssh gamma hvlab hosts start gamma", check=False)


def start_etcd(machines, *hosts, check=True):
    return "".join(
        machines.run(f"ssh {host} hvlab hosts start {host} --only-etcd", check) for host in hosts
    )


def stop(machines, *hosts):
    for host in hosts:
        machines.run(f"ssh {host} hvlab hosts stop {host}")


def copy_folders(machines, topology="cluster.yaml"):
    machines.run(f"hvlab hosts init {topology} site")
    machines.run("for host in alpha beta gamma; do scp -r site/$host $host:; done")


def etcd_members(machines, tmp_path, holds=lambda member: member.client_urls):
    """Return the members once etcd has a majority, and `holds` is true of each."""
    for name in ("ca.pem", "cert.pem", "key.pem"):
        private_file(tmp_path / name, machines.run(f"cat site/alpha/{name}").encode())
    tls = client_context(tmp_path / "ca.pem", tmp_path / "cert.pem", tmp_path / "key.pem")

    async def read():
        with contextlib.suppress(StoreError):
            store = await EtcdStore.open(["https://10.0.1.11:2379"], "any", Credentials(tls=tls))
            try:
                members = await list_members(store.gateway)
            finally:
                await store.close()
            return members if all(map(holds, members)) else None
        return None

    return machines.in_workstation(lambda: asyncio.run(until("no such members", read, WITHIN_S)))


def test_two_hosts_that_seem_empty_form_no_etcd_and_replace_no_member(machines, tmp_path):
    copy_folders(machines)
    start_etcd(machines, "alpha", "beta", "gamma")
    before = etcd_members(machines, tmp_path)
    stop(machines, "alpha", "beta", "gamma")
    machines.run("for host in beta gamma; do ssh $host mv $host/state unmounted; done")

    assert "e3 has no data yet, and waits for e1\n" in start_etcd(machines, "beta", "gamma")
    assert "the SAN has no LUNs yet" in machines.run("ssh gamma hvlab hosts start gamma")
    stop(machines, "beta", "gamma")
    start_etcd(machines, "alpha")
    assert "e2 has run before" in start_etcd(machines, "beta", check=False)
    assert "e2 is not replaced" in machines.run("ssh beta hvlab hosts replace beta", check=False)
    assert "runs the SAN" in machines.run("ssh gamma hvlab hosts replace gamma", check=False)

    for host in ("beta", "gamma"):
        assert "etcd" not in machines.run(f"ssh {host} ls {host}/state").split()
        machines.run(f"ssh {host} 'rm -r {host}/state; mv unmounted {host}/state'")
    start_etcd(machines, "beta", "gamma")
    assert etcd_members(machines, tmp_path) == before


def test_an_etcd_on_one_network_gains_the_others_as_its_hosts_restart(machines, tmp_path):
    one_network = re.sub(r"(10\.0\.[23]\.0/24)", r"\1, role: None", TOPOLOGY)
    machines.run(f"printf %s {shlex.quote(one_network)} > one.yaml")
    copy_folders(machines, "one.yaml")
    start_etcd(machines, "alpha", "beta", "gamma")
    before = etcd_members(machines, tmp_path)
    assert [len(member.peer_urls) for member in before] == [1, 1, 1]

    copy_folders(machines)
    for host in ("alpha", "beta", "gamma"):
        stop(machines, host)
        start_etcd(machines, host)

    after = etcd_members(machines, tmp_path, lambda member: len(member.peer_urls) == 3)
    assert [member.id for member in after] == [member.id for member in before]


def test_a_member_without_a_majority_is_restarted_if_another_network_works(machines, tmp_path):
    """A frozen member stands for one of etcd 3.5, which stays on the failed network."""
    copy_folders(machines)
    start_etcd(machines, "alpha", "beta", "gamma")
    before = etcd_members(machines, tmp_path)
    (member,) = (process for process in machines.processes("alpha") if process.name() == "etcd")

    machines.set_network_cut(0, True)
    member.suspend()

    assert etcd_members(machines, tmp_path) == before
    assert not member.is_running()
