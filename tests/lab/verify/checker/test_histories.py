"""A disk that a user has replaced or reverted has lost no write, and excuses no other loss."""

from dataclasses import replace

import pytest

from lab.commands.observers import safety_verdict
from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Access, Event, ReadBack, Storage
from tests.lab.verify.checker.lines import OBSERVED, asked, record, runs, verdict

BLOCK = {"vm": "vm1", "block": 7}
LEDGER_GOES_BACK = [*runs("node1", 1.0, 5.0, entries=90), *runs("node1", 8.0, 9.0, entries=20)]
BLOCK_GOES_BACK = [
    Access(at=2.0, copy="a", does="writes", value="x", began_s=1.0, ended_s=2.0, **BLOCK),
    Access(at=9.0, copy="b", does="reads", value="", began_s=8.0, ended_s=9.0, **BLOCK),
]


@pytest.mark.parametrize("lines", [LEDGER_GOES_BACK, BLOCK_GOES_BACK], ids=["ledger", "block"])
@pytest.mark.parametrize(
    ("event", "expected"),
    [
        (Event(at=6.0, id=9192, vm="vm1"), Verdict.NOT_CHECKED),
        (Event(at=6.0, id=9031, vm="vm1"), Verdict.VIOLATED),  # only its role was removed
        (Event(at=6.0, id=9110, vm="vm1"), Verdict.NOT_CHECKED),
        (Event(at=6.0, id=9030, vm="vm1"), Verdict.NOT_CHECKED),
        (Event(at=6.0, id=9190, vm="vm1"), Verdict.VIOLATED),
        (Event(at=6.0, id=9192, vm="vm2"), Verdict.VIOLATED),
        (Event(at=0.5, id=9192, vm="vm1"), Verdict.VIOLATED),
        (Event(at=9.5, id=9192, vm="vm1"), Verdict.VIOLATED),
    ],
)
def test_only_a_rollback_of_that_vm_in_between_excuses_a_loss(lines, event, expected):
    assert verdict("I4", [*lines, event]) is expected


def test_removing_the_role_of_a_running_vm_excuses_no_loss():
    assert verdict("I4", [*LEDGER_GOES_BACK, Event(at=3.0, id=9031, vm="vm1")]) is Verdict.VIOLATED


@pytest.mark.parametrize(("found", "expected"), [(90, Verdict.HOLDS), (89, Verdict.VIOLATED)])
def test_count_of_a_target_is_judged_from_its_first_step(found, expected):
    source = runs("node1", 1.0, 5.0, entries=90, steps=90)
    resumed, *later = runs("node2", 6.0, 7.0, entries=found, steps=found)
    of_cached_image = replace(resumed, entries=20, steps=None)

    assert verdict("I4", [*source, of_cached_image, *later]) is expected


FILES = Storage(at=1, vm="vm1", disks=(), files={"Volume1/vm1/disk1.vhd": 8192})
OWN = r"C:\ClusterStorage\Volume1\VM1\disk1.vhd"
OTHER = "Volume1/vm2/disk1.vhd"
COMMANDS = {
    "restore": (asked("copyVhd", "", path=OTHER, target=OWN), True),
    "backup": (asked("copyVhd", "", path=OWN, target=OTHER), False),
    "dry run": (asked("copyVhd", "", "dry_run", path=OTHER, target=OWN), False),
    "refused": (asked("copyVhd", "", path=OTHER, target=OWN, is_refused=True), False),
    "moved away": (asked("moveVhd", "", path=OWN, target=OTHER), True),
    "shrunk": (asked("resizeVhd", "", path=OWN, size_bytes=4096), True),
    "grown": (asked("resizeVhd", "", path=OWN, size_bytes=16384), False),
    "compacted": (asked("compactVhd", "", path=OWN), False),
    "merged into its parent": (asked("mergeVhd", "", path=OWN), False),
    "disk of another VM": (asked("createVhd", "", path=OTHER), False),
    "older release": (asked("copyVhd", ""), True),
}


@pytest.mark.parametrize("lines", [LEDGER_GOES_BACK, BLOCK_GOES_BACK], ids=["ledger", "block"])
@pytest.mark.parametrize(("command", "replaces"), COMMANDS.values(), ids=COMMANDS)
def test_every_rule_starts_afresh_only_for_the_disk_that_is_replaced(lines, command, replaces):
    while_off = replace(command, at=6, began_s=6, ended_s=6.5)

    is_violated = verdict("I4", [*OBSERVED, FILES, while_off, *lines]) is Verdict.VIOLATED

    assert is_violated is not replaces


@pytest.mark.parametrize(("found", "is_violated"), [("x", False), ("", True)])
def test_disk_keeps_its_history_when_it_moves_up(found, is_violated):
    write = replace(BLOCK_GOES_BACK[0], disk=2)
    detached = Event(at=5, id=9113, vm="vm1", detached_disk=1)
    read_back = ReadBack(at=9, vm="vm1", disk=1, began_s=8, values={7: found})

    result = verdict("I4", [*OBSERVED, write, detached, read_back])

    assert result is (Verdict.VIOLATED if is_violated else Verdict.HOLDS)


@pytest.mark.parametrize(
    ("ending", "listed_under"),
    [
        ([asked("deleteVm", at=5)], "expected"),
        ([asked("applyCheckpoint", at=5), Event(at=6, id=9192, vm="vm1")], "expected"),
        ([Event(at=6, id=9017)], "unchecked"),
        ([], "unchecked"),
    ],
)
def test_writes_that_the_user_discarded_are_no_surprise(ending, listed_under):
    told = safety_verdict(record(*OBSERVED, BLOCK_GOES_BACK[0], *ending).lines)

    assert [key for key, texts in told.items() if "disk 1 of vm1" in str(texts)] == [listed_under]


DISK, BACKUP = "Volume1/vm1/disk1.vhd", "Volume1/backup.vhd"


def copied(source, target, at):
    request = asked("copyVhd", "", path=source, target=target)
    return [
        replace(request, id=f"copy {at}", at=at, began_s=at, ended_s=at + 0.2),
        Event(at=at + 0.1, id=9113, vhd=target, copied_from=source),
    ]


DETACHED = Event(at=5, id=9113, vm="vm1", detached_disk=1, vhd=DISK)
ATTACHED = Event(at=7, id=9113, vm="vm1", attached_disk=1, vhd=DISK)
SHRUNK = replace(asked("resizeVhd", "", path=DISK, size_bytes=512), at=6, began_s=6, ended_s=6.5)
WAYS_BACK = {
    "restored": ([*copied(DISK, BACKUP, 5), *copied(BACKUP, DISK, 7)], True),
    "copy of a copy": (
        [*copied(DISK, OTHER, 5), *copied(OTHER, BACKUP, 6), *copied(BACKUP, DISK, 7)],
        True,
    ),
    "backup before the write": (
        [replace(FILES, at=0.1), *copied(DISK, BACKUP, 0.5), *copied(BACKUP, DISK, 7)],
        False,
    ),
    "backup overwritten": (
        [*copied(DISK, BACKUP, 5), *copied(OTHER, BACKUP, 6), *copied(BACKUP, DISK, 7)],
        False,
    ),
    "reattached": ([DETACHED, ATTACHED], True),
    "shrunk while detached": ([DETACHED, SHRUNK, ATTACHED], False),
    "deleted, and a new one added": ([replace(DETACHED, vhd=None), ATTACHED], False),
    "shrunk": ([SHRUNK], False),
}
STOPS_WITH_LOSS = [
    BLOCK_GOES_BACK[0],
    *runs("node1", 8.0, 9.0, lost_data="The ledger has a gap after entry 49."),
]


@pytest.mark.parametrize("lines", [BLOCK_GOES_BACK, STOPS_WITH_LOSS], ids=["block", "workload"])
@pytest.mark.parametrize(("steps", "has_write"), WAYS_BACK.values(), ids=WAYS_BACK)
def test_history_follows_the_data_of_a_file(lines, steps, has_write):
    is_violated = verdict("I4", [*OBSERVED, FILES, *steps, *lines]) is Verdict.VIOLATED

    assert is_violated is has_write


@pytest.mark.parametrize(
    ("imported", "is_violated"), [("old", False), ("new", True), (None, False)]
)
def test_exports_at_one_path_are_told_apart(imported, is_violated):
    events = [
        Event(at=0.5, id=9038, vm="vm1", exported_to="/a", export_id="old"),
        Event(at=5, id=9038, vm="vm1", exported_to="/a", export_id="new"),
        Event(at=6, id=9038, vm="vm1", imported_from="/a", export_id=imported),
    ]

    assert (verdict("I4", [*events, *BLOCK_GOES_BACK]) is Verdict.VIOLATED) is is_violated
