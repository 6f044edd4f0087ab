"""A cluster half-way through an upgrade: `node1` and `c1` run a release, the others this tree."""

import shlex
import sys
from pathlib import Path

import pytest

from cli.errors import RequestRefused
from cli.io.client import Client
from lab.deploy import supervisor
from lab.deploy.cluster import running_cluster
from lab.deploy.launch import Programs
from lab.deploy.leaders import wait_for_leader
from lab.deploy.worker_probe import running_on
from lab.process.home import Home
from lab.topology.topology import parse_topology
from tests.compatibility.pins import SINCE_0_7, assert_kept, leaves
from tests.live.cluster import THRESHOLD, wait_copying
from tests.live.model.luns import DISK_BYTES, files_of_lun, ledger_in
from tests.support.needs import POST_COPY_IF_POSSIBLE, needs_program

pytestmark = [needs_program("etcd", "etcd-server"), needs_program("git", "git")]

TOPOLOGY = f"""\
name: mixed
timing: {{delay: 250ms, threshold: {THRESHOLD}}}
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  migration: {{subnet: 10.0.2.0/24}}
nodes: {{node1: , node2: }}
store: etcd
coordinators: 2
quorum: {{witness: {{disk: quorum1}}}}
san:
  luns: [{{name: data1, size: 64MiB, use: volume}}, {{name: quorum1, size: 64MiB}}]
"""
VMS = ("books", "sales")
OTHER = {"node1": "node2", "node2": "node1", "c1": "c2", "c2": "c1"}
SLOWLY = {"rate": "1MB/s", "compress": "off"}
PROTOCOL_ERRORS = ("fields of", "unknown message", "expected a value of", "message-not-sendable")


def mixed_programs(source):
    """Return commands that take `node1`, `c1` and the SAN from the release in `source`."""
    script = f"""
        case "$* " in
            *"--node node1 "* | *"--leader-name c1 "* | "san "*)
                export PYTHONPATH={shlex.quote(str(source))} ;;
        esac
        exec {shlex.quote(sys.executable)} -P -m "$@"
    """
    shell = ("/bin/sh", "-c", script, "sh")
    return Programs(**{name: (*shell, name) for name in ("agent", "coordinator", "san")})


def started_from(lab, source):
    variable = f"PYTHONPATH={source}".encode()
    return {
        program.name
        for program in (*lab.nodes, *lab.coordinators)
        if variable in Path(f"/proc/{program.pid}/environ").read_bytes()
    }


def protocol_errors(lab):
    return [
        f"{log.name}: {line}"
        for log in (lab.state_dir / "logs").glob("*.log")
        for line in log.read_text().splitlines()
        if any(error in line for error in PROTOCOL_ERRORS)
    ]


def ledger_of(cluster, vm):
    files = files_of_lun(cluster.lab.state_dir / "san/luns/data1.img")
    (disk,) = (file for path, file in files.items() if vm in path and path.endswith(".vhd"))
    return ledger_in(disk)


async def wait_writing(cluster, vm, not_on=""):
    """Wait until the guest has added an entry to its disk, and return its node."""
    before = await cluster.wait_online(vm, not_on=not_on)
    return (await cluster.wait_online(vm, before["steps"], not_on=not_on))["node"]


async def hand_lead_to(cluster, name):
    await supervisor.kill_coordinator(cluster.lab, OTHER[name])
    leader = await wait_for_leader(cluster.lab, within_s=60)
    cluster.api = Client(leader.ready["api"])
    for node in ("node1", "node2"):
        await cluster.wait_for_node(node, "Up")
    cluster.lab = await supervisor.restart_coordinator(cluster.lab, OTHER[name])


async def move(cluster, vm, to, **options):
    record = await cluster.wait_ended(await cluster.migrate(vm, to, **options))
    assert record["outcome"] == "completed", record["reason"]
    assert await wait_writing(cluster, vm) == to
    return record


async def check_migrations(cluster):
    """Cancel, pre-copy and post-copy, each in both directions."""
    for vm in VMS:
        source = await wait_writing(cluster, vm)
        ledger = ledger_of(cluster, vm)
        number = await cluster.migrate(vm, OTHER[source], **SLOWLY)
        await wait_copying(cluster, number)
        await cluster.api.post(f"/attempts/{number}/cancel", {})
        assert (await cluster.wait_ended(number))["outcome"] == "cancelled"
        await move(cluster, vm, OTHER[source], verify="full")
        await move(cluster, vm, source, policy=POST_COPY_IF_POSSIBLE)
        assert ledger_of(cluster, vm).continues(ledger)


async def check_loss_of(cluster, node):
    """Kill a node that has one VM and is receiving the other. Then give it that other VM."""
    on_node = {await wait_writing(cluster, vm): vm for vm in VMS}
    ledgers = {vm: ledger_of(cluster, vm) for vm in VMS}
    number = await cluster.migrate(on_node[OTHER[node]], node, **SLOWLY)
    await wait_copying(cluster, number)

    await supervisor.kill_node(cluster.lab, node)

    assert (await cluster.wait_ended(number))["outcome"] == "failed"
    for vm in VMS:
        await wait_writing(cluster, vm, not_on=node)
        assert running_on(cluster.lab, vm) == [OTHER[node]]
        assert ledger_of(cluster, vm).continues(ledgers[vm])
    cluster.lab = await supervisor.restart_node(cluster.lab, node)
    await cluster.wait_for_node(node, "Up")
    await move(cluster, on_node[OTHER[node]], node)


async def stored_facts(cluster):
    vms = [await cluster.vm(vm) for vm in VMS]
    attempts = await cluster.api.get("/attempts")
    facts = {
        "vms": {vm["name"]: (vm["node"], vm["epoch"]) for vm in vms},
        "attempts": {row["attempt"]: (row["outcome"], len(row["rounds"])) for row in attempts},
        "events": {row["index"]: row["text"] for row in await cluster.events()},
    }
    return list(leaves(facts))


async def check_led_by(cluster, leader):
    await check_migrations(cluster)
    for node in ("node1", "node2"):
        await check_loss_of(cluster, node)
    assert (await wait_for_leader(cluster.lab)).name == leader
    before = await stored_facts(cluster)

    await hand_lead_to(cluster, OTHER[leader])

    for vm in VMS:
        await wait_writing(cluster, vm)
    assert_kept(before, await stored_facts(cluster))


async def test_guests_migrate_and_fail_over_whichever_release_leads(peer, peer_source, tmp_path):
    programs = mixed_programs(peer_source)
    async with running_cluster(parse_topology(TOPOLOGY), Home(tmp_path), programs) as cluster:
        assert started_from(cluster.lab, peer_source) == {"node1", "c1"}
        await hand_lead_to(cluster, "c1")
        guest = {"memory": "16MiB", "fill": "random", "workload": "ledger:rate=20/s"}
        storage = {"volume": "Volume1", "disks": [DISK_BYTES]}
        for vm, node in zip(VMS, ("node1", "node2"), strict=True):
            await cluster.api.post("/vms", {"name": vm, "node": node, **guest, **storage})

        try:
            await check_led_by(cluster, "c1")
            assert (await cluster.node("node2"))[
                "disk_io"
            ] is not None  # c2 has stated its revision
            combined = {"name": "new", "memory": "16MiB", "workload": "service+hotspot"}
            if peer not in SINCE_0_7:  # which brought combined workloads
                with pytest.raises(RequestRefused, match="Coordinator c1 is too old"):
                    await cluster.api.post("/vms", {**combined, "node": "node2"})
            await check_led_by(cluster, "c2")
        finally:
            assert protocol_errors(cluster.lab) == []
