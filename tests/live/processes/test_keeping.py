"""`down --keep` loses nothing, or refuses. A copy of a kept lab leaves the original alone."""

import asyncio
import hashlib
import shutil

import pytest

from cli.io.client import Client
from protocol.event_ids import EventId
from tests.live.cli import Cli
from tests.support.polling import wait_for

TOPOLOGY = """\
name: r
timing: {delay: 200ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
quorum: {witness: {share: w}}
san: {networks: [lan], luns: [{name: d1, size: 64MiB, use: volume}]}
vms:
  shared: {memory: 1MiB, disk: 1MiB, workload: ledger, node: node2}
  diskless: {memory: 1MiB, node: node2}
  no-role: {memory: 1MiB, ha: false}
  no-start: {memory: 1MiB, ha: false, start_action: Nothing, stop_action: TurnOff}
  auto-start: {memory: 1MiB, ha: false, start_action: Start}
  turned-off: {memory: 1MiB, disk: 1MiB}
  not-persistent: {memory: 1MiB}
  paused: {memory: 1MiB}
  saved: {memory: 1MiB}
  stopped: {memory: 1MiB}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Cli(tmp_path_factory.mktemp("keeping"), TOPOLOGY).running() as cli:
        cli.data(
            "vm", "create", "local-disk", "--memory=1MiB", "--disk=1MiB", "--volume=node1:/VMs"
        )
        cli.data("vm", "create", "no-files", "--memory=1MiB", "--local")
        cli.data("resource", "set", "Virtual Machine turned-off", "OfflineAction=0")
        cli.data("group", "set", "not-persistent", "PersistentState=0")
        cli.data("vm", "pause", "paused")
        cli.data("vm", "pause", "auto-start")
        cli.data("vm", "save", "saved")
        cli.data("vm", "stop", "stopped")
        yield cli


def places(cli):
    return {vm["name"]: (vm["power_state"], vm["node"]) for vm in cli.data("vm", "list")}


def events(cli, after=0):
    return asyncio.run(Client(cli.data("list")[0]["api"]).get("/log", after=after, limit=1000))


def newest_event(cli):
    return events(cli)[-1]["index"]


def memory_fates(cli, after):
    """Return what the cluster has logged about the memory of each VM that gave it up."""
    return {event["vm"]: event["memory"] for event in events(cli, after) if event.get("memory")}


def has_all_before(logged, later, earlier):
    ids = [event["id"] for event in logged]
    return earlier in ids and earlier not in ids[ids.index(later) :]


def up(cli):
    code, _, err = cli.run("up", "--name", "r")
    assert code == 0, err
    return err


def digests(folder):
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in files}


def test_every_kind_of_vm_resumes_as_it_was_in_the_lab_and_in_its_copy(lab, tmp_path):
    before = places(lab)
    since = newest_event(lab)
    steps = wait_for(lambda: lab.data("vm", "show", "shared")["steps"], bool)
    lab.data("down", "--keep")
    original = digests(lab.home.root)

    copy = Cli(tmp_path, TOPOLOGY)
    shutil.copytree(
        lab.home.folder("r"), copy.home.folder("other"), ignore=shutil.ignore_patterns("*.sock")
    )
    with copy.running("--name", "other"):
        assert places(copy) == before
        assert copy.data("quorum", "show")["witness"]["counted"]
    assert digests(lab.home.root) == original

    up(lab)
    assert places(lab) == before
    assert memory_fates(lab, since) == {}
    assert lab.data("vm", "show", "shared")["steps"] >= steps
    assert lab.data("group", "show", "not-persistent")["settings"]["PersistentState"] == 0
    assert lab.data("vm", "show", "auto-start")["start_action"] == "Start"
    logged = events(lab, since)
    assert has_all_before(logged, EventId.VM_RESUMED, EventId.SAVED_STATE_RESTORED)
    stop = [event for event in logged if event["term"] == logged[0]["term"]]
    assert has_all_before(stop, EventId.GROUP_GOING_OFFLINE, EventId.VM_PAUSED)
    resumed = {event["vm"] for event in logged if event["id"] == EventId.VM_RESUMED}
    assert not resumed & {"paused", "auto-start"}


@pytest.mark.parametrize("command", ["down --keep", "cluster stop"])
def test_stop_without_room_is_refused_before_any_vm_is_saved(lab, command):
    lab.data("vm", "create", "large", "--memory", "80MiB", "--disk", "1MiB")
    since = newest_event(lab)

    error = lab.data(*command.split(), code=1)["error"]

    assert error["code"] == "no-space"
    assert "Volume1" in error["message"]
    assert "large" in error["message"]
    assert not [event for event in events(lab, since) if event.get("vm") not in (None, "large")]
    lab.data("vm", "shut-down", "large")
    lab.data("vm", "delete", "large")


def test_vm_of_mostly_zeros_that_does_not_fit_undoes_the_other_saves(lab):
    options = ("--memory", "80MiB", "--fill", "zero", "--workload", "uniform:rate=400MB/s")
    lab.data("vm", "create", "large", "--disk", "1MiB", *options)
    pages = 80 * 256
    wait_for(lambda: lab.data("vm", "show", "large")["steps"] or 0, lambda n: n > 4 * pages)
    before = places(lab)
    since = newest_event(lab)

    assert lab.data("down", "--keep", code=1)["error"]["code"] == "no-space"

    assert places(lab) == before
    assert memory_fates(lab, since) == {}
    lab.data("vm", "shut-down", "large")
    lab.data("vm", "delete", "large")


def test_vm_that_cannot_be_saved_is_shut_down_named_and_started_again(lab):
    lab.data("vm", "create", "unlucky", "--memory", "1MiB", "--node", "node1", "--local")
    folder = lab.home.folder("r") / "nodes/node1/vms/unlucky"
    folder.parent.mkdir(exist_ok=True)
    folder.touch()  # a file in place of the folder for its saved state
    before = places(lab)
    since = newest_event(lab)

    error = lab.data("down", "--keep", code=1)["error"]

    assert error["code"] == "memory-lost"
    assert "unlucky could not be saved" in error["message"]
    assert "unlucky could not be saved" in up(lab)
    assert places(lab) == before
    assert memory_fates(lab, since).keys() == {"unlucky"}


def test_lab_without_quorum_is_not_stopped_while_a_guest_may_still_have_memory(lab):
    lab.data("fault", "pause", "node1")
    lab.data("fault", "pause", "node2")
    wait_for(lambda: lab.data("status")["quorum"]["has_quorum"], lambda has: not has)

    error = lab.data("down", "--keep", code=1)["error"]

    assert error["code"] == "cannot-save"
    assert "has no quorum" in error["message"]
    lab.data("fault", "heal", "--all")


def test_lab_that_cannot_save_stops_only_with_a_power_cut(lab):
    wait_for(lambda: lab.data("vm", "show", "shared")["steps"], bool)
    since = newest_event(lab)
    lab.data("fault", "kill", "coordinator")

    error = lab.data("down", "--keep", code=1)["error"]

    assert error["code"] == "cannot-save"
    assert "--power-cut" in error["message"]
    assert lab.data("list")[0]["state"] == "degraded"
    lab.data("down", "--keep", "--power-cut")
    up(lab)
    assert memory_fates(lab, since)["shared"] == "lost"
