import os
import random
import select
import signal
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from agent.actions import NodeRecord
from agent.io.state_dir import SPARE, StateFolder, mark_full_stop, read_record
from protocol.errors import Refused
from protocol.installation import Edition, Installation, Management
from tests.support.agent.state_dir import record

BARE = Installation(Edition.ENTERPRISE_CORE, clustering=False, managed_by=(Management.MMC,))


def test_new_folder_has_mode_0700_and_empty_record(tmp_path: Path) -> None:
    folder = StateFolder(tmp_path / "deep" / "node1")
    assert folder.load() == NodeRecord()
    assert stat.S_IMODE(folder.path.stat().st_mode) == 0o700
    folder.close()


@pytest.mark.parametrize("kept", [NodeRecord(), record(7), NodeRecord(installation=BARE)])
def test_saved_record_survives_reopen(tmp_path: Path, kept: NodeRecord) -> None:
    folder = StateFolder(tmp_path)
    folder.save(record(3))
    folder.save(kept)
    folder.close()

    again = StateFolder(tmp_path)
    assert again.load() == kept
    assert {path.name for path in tmp_path.iterdir()} == {"agent.lock", "node.msgpack", SPARE}
    assert stat.S_IMODE((tmp_path / "node.msgpack").stat().st_mode) == 0o600
    again.close()


def test_full_stop_is_marked_only_while_no_agent_runs(tmp_path: Path) -> None:
    folders = {node: tmp_path / node for node in ("a", "b")}
    clustered = NodeRecord(cluster="c", members=(("a", "a-1"), ("b", "b-1")))
    stopped = StateFolder(folders["a"])
    stopped.save(clustered)
    stopped.close()
    running = StateFolder(folders["b"])

    mark_full_stop(folders)
    assert read_record(folders["a"]) == clustered

    running.close()
    mark_full_stop(folders)
    assert read_record(folders["a"]) == replace(clustered, follows_full_stop=True)


def test_locked_folder_is_refused_with_pid_of_holder(tmp_path: Path) -> None:
    folder = StateFolder(tmp_path)
    with pytest.raises(Refused, match=f"in use by the agent with pid {os.getpid()}; give each"):
        StateFolder(tmp_path)
    folder.close()
    StateFolder(tmp_path).close()


@pytest.mark.parametrize("content", [b"", b"\xc1", b"\x80", b"\x81\xa6format\x63"])
def test_corrupt_record_is_refused_with_remedy(tmp_path: Path, content: bytes) -> None:
    folder = StateFolder(tmp_path)
    (tmp_path / "node.msgpack").write_bytes(content)
    with pytest.raises(Refused, match=r"node\.msgpack cannot be read .* restore it"):
        folder.load()
    folder.close()


def test_a_folder_that_cannot_be_made_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(Refused, match="cannot be used"):
        StateFolder(tmp_path / "file")


def test_kill_during_save_leaves_intact_record_and_releases_lock(tmp_path: Path) -> None:
    chance = random.Random(1)
    last = 0
    for _ in range(10):
        read_fd, tells = os.pipe()
        pid = os.fork()
        if pid == 0:
            keep_for_ever(tmp_path, tells, last)
        os.close(tells)
        os.read(read_fd, 8)
        select.select([], [], [], chance.uniform(0.0, 0.01))
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(read_fd)

        folder = StateFolder(tmp_path)
        kept = folder.load()
        folder.close()
        assert kept == record(kept.highest_term)
        assert kept.highest_term > last
        last = kept.highest_term


def keep_for_ever(path: Path, tells: int, number: int) -> None:
    """Save records in a loop in a child process until it is killed."""
    try:
        folder = StateFolder(path)
        while True:
            number += 1
            folder.save(record(number))
            if tells >= 0:
                os.write(tells, b"kept")
                os.close(tells)
                tells = -1
    finally:
        os._exit(1)


def test_record_that_cannot_be_written_names_the_folder_and_the_remedy(tmp_path):
    folder = StateFolder(tmp_path)
    (tmp_path / "node.msgpack.new").mkdir()

    with pytest.raises(Refused, match="restart the agent") as refusal:
        folder.save(NodeRecord())

    assert str(tmp_path) in str(refusal.value)
    folder.close()
