"""Checkpoints in a real lab, on a full volume, with damaged files, and away from a local parent."""

import json

import pytest

from agent.guests.ledger_log import WINDOW
from hvlab import Lab
from tests.support.forked_commands import run_hvlab
from tests.support.polling import wait_for

TOPOLOGY = """
name: checkpoint-failures
personality: 2012
timing: {delay: 1s, threshold: 20}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data1, size: 64MiB, use: volume}]}
"""
LEDGER = "--memory 2MiB --workload ledger:rate=100/s"


@pytest.fixture(scope="module")
def lab():
    with Lab(topology=TOPOLOGY) as lab:
        yield lab
        # A lab that a test has stopped and resumed no longer belongs to `Lab`.
        run(lab, "down --yes")


def run(lab, line, *, fails=False):
    """Return the JSON that a command prints."""
    done = run_hvlab(*line.split(), "--json", "--name", lab.name)
    assert bool(done.returncode) == fails, done.stdout + done.stderr
    return json.loads(done.stdout)


def local_file(lab, pattern):
    (path,) = lab.logs.parent.rglob(pattern)
    return path


def wait_for_new_entries(lab, vm):
    """A VM is Online before its guest has written anything. Entries in flight are not new."""

    def read_steps():
        return run(lab, f"vm show {vm}")["steps"] or 0

    before = wait_for(read_steps, bool)
    wait_for(read_steps, lambda steps: steps > before + WINDOW)


def test_full_volume_leaves_guest_saved_state_and_checkpoints(lab):
    run(lab, f"vm create full {LEDGER} --disk 8MiB --dynamic-disks --volume Volume1 --off")
    for line in ("checkpoint create full one", "vm start full", "checkpoint create full two"):
        run(lab, line)
    run(lab, "vm save full")
    run(
        lab,
        f"vhd create Volume1/filler.vhd {run(lab, 'csv show Volume1')['free_bytes'] - 400 * 1024}",
    )

    assert run(lab, "checkpoint apply full two", fails=True)["error"]["code"] == "checkpoint-failed"
    assert run(lab, "vm show full")["power_state"] == "Saved"
    epoch = run(lab, "vm start full")["epoch"]
    run(lab, "vhd create Volume1/more.vhd 1MiB")
    assert run(lab, "checkpoint apply full two", fails=True)["error"]["code"] == "checkpoint-failed"
    vm = run(lab, "vm show full")
    assert (vm["power_state"], vm["epoch"]) == ("Running", epoch)
    refusal = run(lab, "vm save full", fails=True)["error"]["message"]
    assert "was not saved and keeps running on its node: " in refusal

    run(lab, "vhd delete Volume1/filler.vhd --force")
    run(lab, "checkpoint apply full two")
    run(lab, "vm stop full")
    run(lab, "vm delete full --keep-disks")


def test_clone_leaves_its_parent_and_is_rescued_after_damage(lab):
    run(lab, "vhd create node1:/T/base.vhd 8MiB --dynamic")
    run(lab, f"vm create clone {LEDGER} --parent node1:/T/base.vhd --volume node1:/VMs")
    wait_for_new_entries(lab, "clone")
    run(lab, "checkpoint create clone one")
    run(lab, "migrate clone --to node2 --storage node2:/Moved")
    run(lab, "vhd delete node1:/T/base.vhd")
    run(lab, "checkpoint apply clone one")
    wait_for_new_entries(lab, "clone")
    run(lab, "vm stop clone")
    disk, folder = "node2:/Moved/clone/disk1.vhd", local_file(lab, "Moved/clone/checkpoints")
    (layer,), tree = folder.glob("*.avhd"), folder / "tree.json"

    aside = layer.rename(lab.logs / "layer")
    refusal = run(lab, "vm delete clone --keep-disks", fails=True)["error"]
    assert refusal["code"] == "has-checkpoints"
    assert "vhd convert" in refusal["message"]
    assert (
        layer.name
        in run(lab, f"vhd convert {disk} node2:/R/now.vhd", fails=True)["error"]["message"]
    )
    run(lab, f"vhd convert {disk} node2:/R/base.vhd --fixed --base")

    aside.rename(layer)
    tree.write_bytes(b"\xff")
    assert "vhd convert" in run(lab, "checkpoint delete clone one", fails=True)["error"]["message"]
    run(lab, f"vhd convert node2:/Moved/clone/checkpoints/{layer.name} node2:/R/now.vhd --fixed")
    base, now = (
        local_file(lab, f"R/{name}.vhd").read_bytes()[: 8 << 20] for name in ("base", "now")
    )
    assert now.count(0) < base.count(0) < len(base)
    run(lab, "vm delete clone")


def begin_export(lab, folder):
    """Return the id of an export that has begun to write."""
    run(lab, f"checkpoint export slow one {folder} --no-wait")
    wait_for(lambda: list(folder.iterdir()), bool)
    (job,) = run(lab, "job list")["jobs"]
    return job["id"]


def wait_for_jobs(lab):
    wait_for(lambda: run(lab, "job list")["jobs"], lambda jobs: not jobs)


def test_cancelled_or_interrupted_export_does_not_block_the_next(lab, tmp_path):
    run(lab, "vm create slow --memory 24MiB --fill random --disk 1MiB --volume Volume1")
    run(lab, "checkpoint create slow one")
    run(lab, "fault slow san --delay 300ms")
    run(lab, f"job cancel {begin_export(lab, tmp_path)}")
    wait_for_jobs(lab)
    assert not any(tmp_path.iterdir())

    begin_export(lab, tmp_path)
    run(lab, "down --keep --power-cut")
    assert not (tmp_path / "slow").exists()
    run(lab, "up")
    wait_for_jobs(lab)

    run(lab, f"checkpoint export slow one {tmp_path}")
    assert [path.name for path in tmp_path.iterdir()] == ["slow"]
