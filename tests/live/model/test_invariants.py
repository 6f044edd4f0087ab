"""The model notices each way to lose data. The tests falsify one snapshot of a real lab."""

from copy import deepcopy
from dataclasses import replace
from shlex import quote

import pytest

from tests.live.model.file_names import ByPath, same_file
from tests.live.model.luns import DISK_BYTES, Ledger
from tests.live.model.machine import running_lab
from tests.live.model.operations import checkpoints, vms

LONG_NAME = "a [/b] " + "ß" * 93
BASE, CHILD, BLANK = "Volume1/a/disk1.vhd", "Volume2/Größe.vhd", "Volume2/A/disk1.vhd"


async def set_up(lab):
    options = f"{vms.LEDGER_GUEST} --seed 1 --volume Volume1"
    await lab.insist(f"vm create a {options}", lambda now: "a" in now.vms)
    await lab.settle(lambda now: [] if now.lists.vms["a"].steps > 1 else ["too few entries"])
    await lab.insist("vm stop a", lambda now: now.vms["a"].state == "Offline")
    await lab.insist(f"vhd create {CHILD} --parent {BASE}", lambda now: CHILD in now.vhds)
    await lab.insist(f"vhd create {BLANK} {DISK_BYTES}B", lambda now: BLANK in now.vhds)
    await lab.insist(f"vm create {quote(LONG_NAME)} {options}", lambda now: LONG_NAME in now.vms)
    await lab.check()
    await checkpoints.create(lab, lab.lists.vms[LONG_NAME])
    await lab.check()
    return await lab.attempt(f"job cancel {quote(f'checkpoint-99-{LONG_NAME}')}")


@pytest.fixture(scope="module")
def outcome(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("model")) as (lab, run):
        return lab, run(set_up(lab))


@pytest.fixture
def lab(outcome):
    return outcome[0]


def violations(lab, snapshot):
    return "\n".join(lab.violations(snapshot))


def holding(lab, at, ledger):
    """Return the snapshot as if a disk held another ledger."""
    snapshot = deepcopy(lab.snapshot)
    snapshot.files[at] = snapshot.stored[at] = ledger
    return snapshot


def test_true_snapshot_has_no_violation(lab):
    assert violations(lab, lab.snapshot) == ""


def test_blank_disk_is_noticed(lab):
    assert f"last seen in {CHILD}" in violations(lab, holding(lab, CHILD, None))


def test_disk_with_older_data_is_noticed(lab):
    ledger = lab.files[CHILD]
    older = Ledger(ledger.seed, dict(list(ledger.checksums.items())[:-1]))
    assert "is on no disk" in violations(lab, holding(lab, CHILD, older))


def test_deleted_disk_is_noticed_even_if_it_was_blank(lab):
    snapshot = deepcopy(lab.snapshot)
    del snapshot.files[BLANK]
    assert f"{BLANK} is in vhd list, but its file is gone" in violations(lab, snapshot)


def test_written_parent_is_noticed(lab):
    ledger = lab.files[BASE]
    longer = Ledger(ledger.seed, ledger.checksums | {ledger.end + 1: 0})
    assert f"{BASE} is the parent of" in violations(lab, holding(lab, BASE, longer))


def test_two_disks_with_one_layer_are_noticed(lab):
    snapshot = deepcopy(lab.snapshot)
    disks = snapshot.lists.vms[LONG_NAME].disks
    disks.append(disks[0] | {"volume": "Volume2"})
    assert "several disks of VMs write to" in violations(lab, snapshot)


def test_two_rows_of_one_file_are_noticed(lab):
    snapshot = replace(lab.snapshot, lists=replace(lab.lists, repeated_vhds=[BLANK]))
    assert f"{BLANK} has several rows" in violations(lab, snapshot)


def test_id_of_a_job_may_contain_the_longest_name_of_a_vm(outcome):
    assert outcome[1].error_code == "unknown-job"


@pytest.mark.parametrize(
    ("path", "other", "is_same"),
    [
        ("a/Disk.vhd", "A/d\N{LATIN SMALL LETTER DOTLESS I}sk.VHD", True),
        ("Größe.vhd", "GRÖßE.vhd", True),
        ("Maße.vhd", "Masse.vhd", False),
        ("café.vhd", "cafe\N{COMBINING ACUTE ACCENT}.vhd", False),
    ],
)
def test_paths_are_compared_as_on_a_volume(path, other, is_same):
    assert same_file(path, other) == is_same
    assert (other in ByPath({path: None})) == is_same
