"""A released commit's edited lab, with a combined workload and a container image."""

import pytest

from tests.compatibility.live.batch import batch
from tests.compatibility.live.edited_lab import LEDGER_ENTRIES, VMS_EDITED, in_app
from tests.compatibility.live.tours import run_all, wait_for_steps
from tests.compatibility.pins import (
    SINCE_0_7,
    SINCE_0_8,
    assert_kept,
    key_paths,
    leaves,
    read_answers,
    unpack_files,
)
from tests.support.needs import needs_linux_guest, needs_program

RESUMED = 9036
"""The event of a VM that starts from its saved state."""

SETTINGS = ("workload", "container_image", "command", "memory_bytes", "disks", "guid", "saved")
SHOW_PROGRAM = """
until file=$(grep -ls '^/program' /proc/[0-9]*/cmdline) || [ -n "$file" ]; do sleep 0.1; done
cat "$file" "$(dirname "$file")/environ"
"""
SHOW_FILE = SHOW_PROGRAM + 'cat "$(dirname "$file")/root/etc/app.conf"'


@pytest.fixture
def before(release, tmp_path, failure_logs):
    """Unpack the lab, and return what commands said about it."""
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/edited/", "edited-", release=release)
    return read_answers(home / "edited-answers.json")


def resume(cli):
    """Return the refusal that names the change which is not applied yet."""
    code, answer = cli.ask("up --name edited")
    assert code == 2, answer
    return answer["error"]


@pytest.mark.parametrize("release", SINCE_0_7)
def test_combined_workload_resumes_and_the_waiting_change_is_applied(before, tmp_path):
    with batch(tmp_path) as cli:
        refusal = resume(cli)

        assert refusal["code"] == "topology-changed"
        assert "without 1 change" in refusal["message"]
        assert "vms.shop.memory" in refusal["message"]
        assert [node["state"] for node in cli.run("node list")] == ["Up", "Up"]
        for name in VMS_EDITED:
            old = before[f"vm show {name}"]
            new = cli.run(f"vm show {name}")
            assert_kept(key_paths(old), key_paths(new))
            assert_kept(leaves({key: old[key] for key in SETTINGS}), leaves(new))

        cli.run("vm start shop")
        assert wait_for_steps(cli, "shop")["steps"] >= LEDGER_ENTRIES
        assert cli.until(f"events --id {RESUMED}", bool)["vm"] == "shop"
        assert cli.run("client shop --seconds 1")["answers"] > 0

        run_all(cli, "vm stop shop\nup --name edited")
        assert cli.run("vm show shop")["memory_bytes"] == 12 * 2**20


@needs_linux_guest
@needs_program("ssh", "openssh-client")
@pytest.mark.parametrize("release", SINCE_0_7)
def test_container_image_runs_with_its_data_and_its_checkpoint(before, tmp_path):
    with batch(tmp_path) as cli:
        resume(cli)
        assert_kept(leaves(before["checkpoint list app"]), leaves(cli.run("checkpoint list app")))

        cli.run("vm start app")
        words = in_app(tmp_path, SHOW_PROGRAM).split("\0")
        assert words[:2] == ["/program", "given"]
        assert "MODE=test" in words
        assert in_app(tmp_path, "cat /data/note") == "after\n"

        run_all(cli, "vm stop app\ncheckpoint apply app first\nvm start app")
        assert in_app(tmp_path, "cat /data/note") == "before\n"


@needs_linux_guest
@needs_program("ssh", "openssh-client")
@pytest.mark.parametrize("release", SINCE_0_8)
def test_files_and_the_checkpoint_of_a_changed_program_are_kept(before, tmp_path):
    with batch(tmp_path) as cli:
        resume(cli)
        assert cli.run("vm show app")["files"] == before["vm show app"]["files"]

        cli.run("vm start app")
        assert in_app(tmp_path, SHOW_FILE).split("\0")[-1] == "mode = test\n"

        run_all(cli, "vm stop app\ncheckpoint apply app changed\nvm start app")
        words = in_app(tmp_path, SHOW_FILE).split("\0")
        assert words[:2] == ["/program", "other"]
        assert "MODE=changed" in words
        assert words[-1] == "mode = changed\n"
