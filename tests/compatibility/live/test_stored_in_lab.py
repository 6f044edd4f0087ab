"""Files of the released version, used through the commands of this one."""

import json
import subprocess
import sys

from tests.compatibility.live.batch import batch, environment
from tests.compatibility.live.tours import WITH_SAN, up
from tests.compatibility.pins import assert_kept, leaves, unpack_files

RESUMED = 9036
"""The event of a VM that starts from its saved state."""


def test_exports_are_imported_and_the_saved_guest_resumes(tmp_path):
    exports = unpack_files(tmp_path, "exports/") / "exports"

    with batch(tmp_path) as cli:
        up(cli, tmp_path, WITH_SAN)
        cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
        for name, is_saved in (("off1", False), ("saved1", True)):
            cli.run(f"vm import {exports / name} --volume Volume1")
            assert cli.run(f"vm show {name}")["saved"] is is_saved
            cli.run(f"vm export {name} {tmp_path / 'again'}")
            _assert_same_export(exports / name, tmp_path / "again" / name)
            cli.run(f"vm start {name}")
            cli.until(f"vm show {name}", lambda vm: vm["running"] and vm["steps"] > 0)
        resumed = cli.until(f"events --id {RESUMED}", bool)

    assert resumed["vm"] == "saved1"  # a single event is printed without a list around it


def _assert_same_export(old, new):
    before, now = (json.loads((one / f"{one.name}.json").read_text()) for one in (old, new))
    if before["saved"] is None:
        del before["processor"]  # a VM that is off gets its processor from the node that starts it
    assert_kept(leaves(before), leaves(now))
    disks = [path.relative_to(old) for path in old.rglob("*.vhd")]
    assert disks
    for disk in disks:  # the footer has a time and a random id
        assert (new / disk).read_bytes()[:-512] == (old / disk).read_bytes()[:-512], disk


def test_backup_is_restored(tmp_path):
    backup = unpack_files(tmp_path, "backup.sqlite") / "backup.sqlite"
    state = tmp_path / "state"
    state.mkdir()

    words = ["coordinator", "restore", "--state-dir", state, "--from", backup]
    subprocess.run([sys.executable, "-m", *words], check=True, env=environment(tmp_path))

    assert (state / "coordinator.sqlite").read_bytes() == backup.read_bytes()


def test_record_is_judged(tmp_path):
    unpack_files(tmp_path, "record.jsonl")

    with batch(tmp_path) as cli:
        report = cli.run("check record.jsonl")

    verdicts = {one["id"]: one["verdict"] for one in report["invariants"]}
    assert report["verdict"] == "kept"
    assert [verdicts[name] for name in ("I1", "I2", "I3", "I4")] == ["kept"] * 4
