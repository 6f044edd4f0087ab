"""A released commit's lab with a renamed VM, and its run record."""

import pytest

from protocol.event_ids import EventId
from tests.compatibility.live.batch import batch
from tests.compatibility.live.renamed_lab import RECORD
from tests.compatibility.live.tours import wait_for_steps
from tests.compatibility.pins import SINCE_0_9, assert_kept, leaves, read_answers, unpack_files

pytestmark = pytest.mark.parametrize("release", SINCE_0_9)


def rounds_of(migrations):
    return [migration["rounds"] for migration in migrations]


def test_lab_resumes_with_its_steps_rounds_and_events(release, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/renamed/", "renamed-answers", release=release)
    before = read_answers(home / "renamed-answers.json")
    steps = before["vm show accounts"]["steps"]

    with batch(tmp_path) as cli:
        cli.run("up --name renamed")

        assert cli.run("vm show accounts")["steps"] == steps
        assert cli.run("status")["powered_off"] == ["app"]
        rounds = rounds_of(cli.run("migrations"))
        assert_kept(leaves(rounds_of(before["migrations"])), leaves(rounds))
        assert cli.run(f"events --id {EventId.VM_RENAMED}")["renamed_from"] == "books"

        cli.run("vm start accounts")
        assert wait_for_steps(cli, "accounts", steps + 1)["steps"] > steps


def test_record_with_a_rename_and_moved_disks_is_judged(release, tmp_path):
    unpack_files(tmp_path, RECORD, release=release)

    with batch(tmp_path) as cli:
        assert cli.run(f"check {RECORD}")["verdict"] == "holds"
