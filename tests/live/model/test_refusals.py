"""The model notices a failed command that has changed something."""

import os

import pytest

from tests.live.model.machine import running_lab
from tests.live.model.operations import checkpoints, space, vms
from tests.live.model.refusals import Comparison

SITE_CUSTOMIZE = """
import sys

if {"lab.process.fork_server_main", "coordinator"} & set(sys.orig_argv):
    from tests import mutants

    mutant = mutants.commit_before_checking_space()
    mutant.__enter__()
"""


async def add_too_large_a_disk(lab):
    await lab.insist(f"vm create a {vms.LEDGER_GUEST} --seed 1 --off", lambda now: "a" in now.vms)
    await lab.run("vm add-disk a 64MiB --volume Volume1")


def test_model_fails_when_a_commit_is_moved_before_its_check(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(SITE_CUSTOMIZE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with running_lab(tmp_path) as (lab, run):
        lab.violation_timeout_s = 0
        with pytest.raises(AssertionError, match="failed with no-space, yet disks of VM a"):
            run(add_too_large_a_disk(lab))


async def changes_by(lab, command):
    """Return what the model would report if a command that succeeds had claimed to fail."""
    await lab.settle()
    before = lab.snapshot
    await lab.require(command)
    await lab.settle()
    return "\n".join(Comparison(before, lab.snapshot).differences())


async def refuse_and_change(lab):
    await add_too_large_a_disk(lab)
    assert lab.refusals["no-space"] == 1

    await vms.start(lab, lab.lists.vms["a"])
    await lab.check()
    name = await checkpoints.create(lab, lab.lists.vms["a"])
    await lab.settle(lambda now: ["no new entry"] if now.files == lab.files else [])
    await vms.stop(lab, lab.lists.vms["a"])
    async with space.nearly_full(lab, free_kib=200):
        assert not await lab.run(f"checkpoint apply a {name}")
    assert lab.counts["refusals on full volumes"] == 1

    assert "the file exports/" in await changes_by(lab, f"vm export a {lab.new_export_folder()}")
    changes = await changes_by(lab, f"checkpoint apply a {name}")
    assert "a/disk1.vhd held ledger 1" in changes
    assert "a/saved/state.json was absent" in changes


def test_model_accepts_true_refusals_and_sees_changed_files_and_ledgers(tmp_path):
    with running_lab(tmp_path) as (lab, run):
        run(refuse_and_change(lab))
