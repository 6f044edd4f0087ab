import os
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from lab.common.errors import LabError, LabExists, LabRunning, NoSuchLab, UnknownNode
from lab.process.home import (
    Home,
    read_record,
    update_record,
)
from tests.support.lab.home import put


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return Home(tmp_path / "home")


def test_home_is_hvlab_home_or_else_the_xdg_state_folder() -> None:
    assert Home.from_env({"HVLAB_HOME": "/labs"}).root == Path("/labs")
    assert Home.from_env({"XDG_STATE_HOME": "/state"}).root == Path("/state/hvlab")
    default = Path.home() / ".local/state/hvlab"
    assert Home.from_env({}).root == default
    assert Home.from_env({"XDG_STATE_HOME": "state", "HVLAB_HOME": ""}).root == default


def test_a_record_survives_being_written_and_read(home: Home) -> None:
    lab = put(home, "demo")

    assert read_record(lab.state_dir) == lab
    assert home.lab("demo") == home.lab() == lab
    assert Home.containing(lab).root == home.root


def test_lab_files_are_private_and_no_temporary_file_remains(home: Home) -> None:
    lab = put(home, "demo")

    assert stat.S_IMODE(home.root.stat().st_mode) == 0o700
    assert stat.S_IMODE(lab.state_dir.stat().st_mode) == 0o700
    assert stat.S_IMODE((lab.state_dir / "lab.json").stat().st_mode) == 0o600
    assert sorted(path.name for path in lab.state_dir.iterdir()) == ["lab.json", "logs"]


def test_update_record_applies_to_the_latest_record(home: Home) -> None:
    lab = put(home, "demo")
    update_record(lab, lambda now: replace(now, api="http://other"))

    after = update_record(lab, lambda now: replace(now, coordinators=()))

    assert after == read_record(lab.state_dir)
    assert (after.api, after.coordinators) == ("http://other", ())


def test_public_record_has_the_documented_fields(home: Home) -> None:
    public = put(home, "demo").public()

    assert list(public) == [
        *("lab", "fabric", "api", "console", "state_dir", "nodes", "coordinators")
    ]
    assert list(public["nodes"][0]) == ["name", "pid", "addresses"]
    assert public["coordinators"] == [{"name": "coordinator", "pid": os.getpid(), "api": None}]


def test_starting_a_running_lab_is_refused(home: Home) -> None:
    put(home, "demo")
    with (
        pytest.raises(LabRunning, match="'demo' is already running: stop it with hvlab down"),
        home.starting("demo"),
    ):
        pytest.fail("two labs of one name")
    assert home.lab("demo").is_running()


def test_a_name_that_is_being_started_is_refused(home: Home) -> None:
    with home.starting("demo"):
        assert home.is_starting("demo")
        with pytest.raises(LabRunning, match="is being started by another"), home.starting("demo"):
            pytest.fail("two starts of one name")
    assert not home.is_starting("demo")


@pytest.mark.parametrize("because", ["pid", "boot"])
def test_lab_without_processes_is_stopped_and_keeps_its_folder(home: Home, because: str) -> None:
    lab = put(home, "demo", running=because == "boot")
    if because == "boot":
        update_record(lab, lambda now: replace(now, boot_id="another"))
    (lab.state_dir / "old").touch()

    assert home.running() == ()
    assert [record.name for record in home.labs()] == ["demo"]
    with pytest.raises(LabExists, match="hvlab up --name demo"), home.starting("demo"):
        pytest.fail("a new lab in the folder of a stopped one")
    assert (lab.state_dir / "old").exists()


def test_a_failed_start_leaves_only_its_logs(home: Home) -> None:
    with pytest.raises(RuntimeError), home.starting("demo") as folder:
        (folder / "logs" / "node1.log").write_text("port in use")
        raise RuntimeError

    assert not home.folder("demo").exists()
    assert (home.failed_logs("demo") / "node1.log").read_text() == "port in use"


def test_failed_logs_outlive_a_temporary_home(home, tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(home.root))
    temporary = Home.temporary(tmp_path / "scratch")
    with pytest.raises(RuntimeError), temporary.starting("demo") as folder:
        (folder / "logs" / "node1.log").write_text("port in use")
        raise RuntimeError

    assert temporary.failed_logs("demo") == home.failed_logs("demo")
    assert (home.failed_logs("demo") / "node1.log").read_text() == "port in use"


def test_default_lab_is_the_only_running_one(home: Home) -> None:
    with pytest.raises(NoSuchLab, match="no lab is running: start one with hvlab up sample"):
        home.lab()
    put(home, "stale", running=False)
    demo = put(home, "demo")
    assert home.lab() == demo

    put(home, "other")
    with pytest.raises(NoSuchLab, match="choose one with --name: demo, other"):
        home.lab()
    assert home.lab("stale").name == "stale"


def test_only_stopped_lab_is_the_default_if_the_command_allows_it(home: Home) -> None:
    killed = put(home, "killed", running=False)
    assert home.lab(may_be_stopped=True) == killed
    with pytest.raises(NoSuchLab):
        home.lab()
    with pytest.raises(NoSuchLab):
        home.lab("misspelt", may_be_stopped=True)

    put(home, "other", running=False)
    with pytest.raises(NoSuchLab, match="--name: killed, other"):
        home.lab(may_be_stopped=True)

    demo = put(home, "demo")
    assert home.lab(may_be_stopped=True) == demo


@pytest.mark.parametrize("name", ["none", "..", "../labs/demo", ""])
def test_unknown_lab_error_lists_the_running_labs(home: Home, name: str) -> None:
    put(home, "demo")
    with pytest.raises(NoSuchLab, match=r"there is no lab '.*': running: demo"):
        home.lab(name)


def test_unreadable_record_is_an_error_and_hides_no_other_lab(home: Home) -> None:
    demo, broken = put(home, "demo"), put(home, "broken")
    for text in ("{", "[]", "{}", '{"format": 99}', '{"format": 1, "nodes": [{}]}'):
        (broken.state_dir / "lab.json").write_text(text)
        with pytest.raises(LabError, match="stop the lab's processes manually, then remove"):
            home.lab("broken")
        assert home.labs() == (demo,)


def test_uncreatable_home_gives_a_clear_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with (
        pytest.raises(LabError, match="set HVLAB_HOME to a writable folder"),
        Home(tmp_path / "file" / "home").starting("demo"),
    ):
        pytest.fail("a folder inside a file")


def test_unknown_node_or_coordinator_error_lists_the_known_ones(home: Home) -> None:
    lab = put(home, "demo")
    with pytest.raises(UnknownNode, match="no node 'node9': it has node1"):
        lab.node("node9")
    with pytest.raises(UnknownNode, match="no coordinator 'other': it has coordinator"):
        lab.coordinator("other")
