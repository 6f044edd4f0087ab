"""A released commit's stopped lab, live run record and chaos schedule, used by this one."""

import contextlib
import shutil
import sqlite3

import msgpack
import pytest

from protocol.renamed_fields import with_current_names
from tests.compatibility.live.batch import batch
from tests.compatibility.live.samples import CHAOS_SCHEDULE, NOTE, hvlab, report_of
from tests.compatibility.live.tours import wait_for_steps
from tests.compatibility.pins import SINCE_0_6, assert_kept, key_paths, read_answers, unpack_files
from tests.support.needs import needs_linux_guest

pytestmark = pytest.mark.parametrize("release", SINCE_0_6)


@pytest.fixture
def before(release, tmp_path, failure_logs):
    """Unpack the stopped lab, and return what commands said about it."""
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/stopped/", "stopped-", release=release)
    return read_answers(home / "stopped-answers.json")


def resume(cli):
    cli.run("up --name stopped")
    cli.run("resource start 'Cluster Disk 1'")
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")


def relocate_image(store, old, new):
    """The VM's row has the absolute path that its image had when the fixture was written."""
    with contextlib.closing(sqlite3.connect(store)) as db, db:
        (row,) = db.execute("SELECT value FROM rows WHERE key = 'vm/memo'").fetchone()
        assert msgpack.packb(old) in row
        moved = row.replace(msgpack.packb(old), msgpack.packb(str(new)))
        db.execute("UPDATE rows SET value = ? WHERE key = 'vm/memo'", (moved,))


def test_cleanly_unmounted_volume_is_mounted_with_its_ledger(before, tmp_path):
    with batch(tmp_path) as cli:
        resume(cli)
        cli.run("vm start books")

        assert wait_for_steps(cli, "books")["steps"] >= before["vm show books"]["steps"]
        cli.run("csv check Volume1")


@needs_linux_guest
def test_vm_that_never_started_boots_from_its_disk_image(release, before, tmp_path):
    image = unpack_files(tmp_path, "memo.img", release=release) / "memo.img"
    store = tmp_path / "home/labs/stopped/coordinator/coordinator.sqlite"
    relocate_image(store, before["vm show memo"]["disk_image"], image)

    with batch(tmp_path) as cli:
        resume(cli)
        assert cli.run("vm show memo")["epoch"] == 0
        cli.run("vm start memo")

        # The firmware discards what is typed before the boot sector runs.
        replies = (hvlab(tmp_path, "vm", "console", "memo", text=f"{NOTE}?") for _ in range(10))
        assert any(NOTE in reply for reply in replies)


def test_live_record_with_disk_accesses_is_judged(release, before, tmp_path):
    unpack_files(tmp_path, "live-record.jsonl", release=release)

    with batch(tmp_path) as cli:
        report = cli.run("check live-record.jsonl")

    names = {
        "doubt": "inconclusive_reason",
        "contradictions": "counterexamples",
        "promise": "title",
    }
    earlier = with_current_names(before["check live-record.jsonl"], names)
    assert_kept(key_paths(earlier), key_paths(report))
    kept = {row["id"] for row in report["invariants"] if row["verdict"] == "holds"}
    assert report["verdict"] == "holds"
    assert kept >= {"I1", "I2", "I5", "I9"}
    # Nothing has read the last writes, but the restarted ledger has read the others.
    (writes,) = (row for row in report["invariants"] if row["id"] == "I4")
    assert any(row["unit"] == "blocks" and row["examined"] for row in writes["evidence"])


@pytest.mark.skipif(shutil.which("etcd") is None, reason="needs the package etcd-server")
def test_saved_chaos_schedule_is_replayed(release, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    unpack_files(tmp_path, CHAOS_SCHEDULE, release=release)

    report = report_of(tmp_path, f"chaos --replay {CHAOS_SCHEDULE} --fabric loopback --tries 0")

    assert report["failed_runs"] == []  # a busy machine makes the run inconclusive
    assert report["runs"] == 1
    if report["verdict"] == "pass":
        assert report["migrations"] > 0
