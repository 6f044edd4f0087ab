"""Labs in network namespaces. These tests need root and are skipped otherwise."""

import contextlib
import secrets
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.deploy.cluster import make_topology, running_cluster
from lab.deploy.supervisor import kill_node, restart_node, stop_lab
from lab.faults.wires import faults as network_faults
from lab.net.netns import records
from lab.net.netns.fabric import NetnsFabric
from lab.net.netns.provision import used_interfaces_and_routes
from lab.process.home import Home
from lab.process.namespaces import (
    FOLDER,
    identity,
    list_namespaces,
    remove_namespace,
    run_in_namespace,
)
from lab.process.procfs import is_running
from lab.process.spawn import kill, spawn
from protocol.io.packages import ROOT
from tests.live.wires import WIRES, made, needs_rights, wires

pytestmark = [needs_rights, pytest.mark.slow]


def seen(home: Home, lab: str) -> tuple[set[str], set[str]]:
    """Namespaces and outer interfaces that have the tag of this lab."""
    made_of = records.find_by_lab(home, lab)
    assert made_of is not None
    links, _ = used_interfaces_and_routes()
    names = made_of.names
    return {space for space in list_namespaces() if names.owns(space)}, {names.outside} & links


async def test_migration_uses_next_network_after_a_cut_and_teardown_leaves_nothing(
    home: Home, failure_logs: list[Path]
) -> None:
    topology = make_topology(4, name=f"lab-{secrets.token_hex(4)}")
    async with running_cluster(topology, home, fabric=NetnsFabric()) as cluster:
        failure_logs.append(cluster.lab.state_dir / "logs")
        spaces, links = seen(home, topology.name)
        assert len(spaces) == 4 + 1 + 1  # nodes, coordinator, switch
        assert len(links) == 1
        await cluster.create("vm", "16MiB", "node1")
        first = await cluster.wait_ended(await cluster.migrate("vm", "node2"))
        assert (first["outcome"], first["network"]) == ("completed", "migration")
        sent = first["rounds"][0]  # some of it may still wait in the kernel
        assert sent["nic_bytes"] > sent["wire_bytes"] / 2

        meant = network_faults.build_cuts(cluster.lab, "node1", network="migration")
        network_faults.cut(cluster.lab, meant)
        second = await cluster.wait_ended(await cluster.migrate("vm", "node1"))
        assert (second["outcome"], second["network"]) == ("completed", "management")
        network_faults.replace_all(cluster.lab, ())
    assert list_namespaces().isdisjoint(spaces)
    assert used_interfaces_and_routes()[0].isdisjoint(links)


KILLED_IN_ITS_START = """
import os, signal, sys
from pathlib import Path
from lab.process.home import Home
from lab.net.netns import provision
from lab.net.netns.fabric import NetnsFabric
from lab.topology.topology import parse_topology
begun, lives = provision._configure_host, [1]
def host(*args):
    if not lives:
        os.kill(os.getpid(), signal.SIGKILL)
    lives.pop()
    begun(*args)
provision._configure_host = host
home = Home(Path(sys.argv[1]))
topology = parse_topology(sys.argv[2])
with home.starting(topology.name):
    NetnsFabric().allocate(topology, home)
"""


def killed(script: str, *args: str) -> None:
    """A process that kills itself in the middle of its work."""
    argv = [sys.executable, "-c", script, *args]
    ended = subprocess.run(argv, check=False, capture_output=True, timeout=60, cwd=ROOT)
    assert ended.returncode == -signal.SIGKILL, ended.stderr


def test_leftovers_of_a_killed_start_are_reported_and_removed(home: Home) -> None:
    name = f"wires-{secrets.token_hex(4)}"
    killed(KILLED_IN_ITS_START, str(home.root), WIRES.format(name=name, words=""))
    spaces, links = seen(home, name)
    assert spaces
    said = NetnsFabric().clear(home)
    assert [name in line for line in said] == [True]
    assert list_namespaces().isdisjoint(spaces)
    assert used_interfaces_and_routes()[0].isdisjoint(links)
    assert NetnsFabric().clear(home) == ()


KILLED_BEHIND_ITS_START = """
import asyncio, os, signal, sys
from pathlib import Path
from lab.process.home import Home
from lab.deploy.launch import Programs
from lab.net.netns.fabric import NetnsFabric
from lab.deploy.supervisor import start_lab
from lab.topology.topology import parse_topology
from tests.support.live.netns import PROGRAMS
home = Home(Path(sys.argv[1]))
asyncio.run(start_lab(parse_topology(sys.argv[2]), home, NetnsFabric(), PROGRAMS))
os.kill(os.getpid(), signal.SIGKILL)
"""


async def test_lab_survives_its_launcher_restarts_in_its_namespaces_and_cleans_up(
    home: Home,
) -> None:
    name = f"wires-{secrets.token_hex(4)}"
    topology = WIRES.format(name=name, words=", delay: 2ms")  # so it has a relay in its switch
    killed(KILLED_BEHIND_ITS_START, str(home.root), topology)
    record = home.lab(name)
    (relay,) = record.relays
    spaces, links = seen(home, name)
    assert NetnsFabric().clear(home) == ()  # it runs: none of it is left over
    assert home_of(record.node("n1").pid) == identity(record.node("n1").namespace)
    assert home_of(relay.pid) == identity(relay.namespace)

    await kill_node(record, "n1")
    again = await restart_node(record, "n1")
    assert home_of(again.node("n1").pid) == identity(again.node("n1").namespace)

    stray = spawn(
        "stray",
        [*STRAY, f"{record.state_dir}/"],
        record.log_path("stray"),
        reports_ready=False,
        namespace=record.node("n2").namespace,
    )
    await stop_lab(again)
    assert await kill([stray.process]) == ()  # it was killed already; now it is waited for, too
    assert not is_running(relay.process)
    assert list_namespaces().isdisjoint(spaces)
    assert used_interfaces_and_routes()[0].isdisjoint(links)


STRAY = (sys.executable, "-c", "import signal; signal.pause()")


def home_of(pid: int) -> tuple[int, int]:
    """Return the network namespace of a process."""
    about = Path(f"/proc/{pid}/ns/net").stat()
    return about.st_dev, about.st_ino


def test_namespace_with_our_name_but_another_owner_is_not_removed(home: Home) -> None:
    topology = wires()
    NetnsFabric().allocate(topology, home)
    made_of = records.find_by_lab(home, topology.name)
    assert made_of is not None
    theirs = made_of.names.namespace("n1")
    relabel(theirs, "somebody's")
    with pytest.raises(LabError, match=theirs):
        NetnsFabric().release(home, topology.name)
    assert theirs in list_namespaces()
    relabel(theirs, records.mark(home, topology.name, made_of.tag))
    NetnsFabric().release(home, topology.name)
    assert theirs not in list_namespaces()


def relabel(namespace: str, alias: str) -> None:
    from pyroute2 import IPRoute

    def set_alias() -> None:
        with IPRoute() as kernel:
            kernel.link("set", index=1, ifalias=alias)

    run_in_namespace(namespace, set_alias)


def test_a_name_that_another_home_has_taken_is_not_used_nor_removed(
    home: Home, tmp_path: Path
) -> None:
    topology = wires()
    with made(topology, home):
        mine = seen(home, topology.name)[0]
        other = Home(tmp_path / "other")
        with made(topology, other):
            theirs = seen(other, topology.name)[0]
            assert theirs.isdisjoint(mine)
            assert NetnsFabric().clear(Home(tmp_path / "third")) == ()
        assert mine <= list_namespaces()


def test_start_avoids_namespace_names_that_already_exist(home: Home) -> None:
    topology = wires()
    with made(topology, home):
        taken = seen(home, topology.name)[0]
    assert list_namespaces().isdisjoint(taken)
    squatted = FOLDER / sorted(taken)[-1]
    squatted.touch()
    try:
        with made(topology, home):
            assert seen(home, topology.name)[0].isdisjoint(taken)
    finally:
        removed_file(squatted)


def removed_file(path: Path) -> None:
    with contextlib.suppress(OSError):
        remove_namespace(path.name)
    path.unlink(missing_ok=True)


def test_lab_nics_and_addresses_exist_only_inside_their_namespaces(home: Home) -> None:
    """A NIC has its network's name and topology address; the root namespace has neither."""
    topology = wires()
    with made(topology, home) as layout:
        names = run_in_namespace(layout.namespaces["n1"], socket.if_nameindex)
        assert {name for _, name in names} >= {"lo", "wire"}
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            with pytest.raises(OSError, match="Cannot assign"):
                sock.bind((layout.nodes["n1"]["wire"], 0))
