from pathlib import Path

from lab.net.fabric.cuts import Cut
from lab.net.netns import records
from lab.process.home import Home

MADE = records.Allocation(
    lab="tiny",
    tag="3f2a",
    boot_id="b",
    operators="169.254.77",
    namespaces=("hvlab-3f2a.switch", "hvlab-3f2a-n1"),
)


def home_at(path: Path) -> Home:
    records.folder(Home(path)).mkdir(parents=True)
    return Home(path)


def test_record_is_found_by_lab_name_until_deleted(tmp_path: Path) -> None:
    home = home_at(tmp_path)
    records.write(home, MADE)
    assert records.find_by_lab(home, "tiny") == MADE
    records.delete(home, MADE)
    assert records.find_by_lab(home, "tiny") is None


def test_truncated_record_or_one_with_foreign_namespaces_is_ignored(tmp_path: Path) -> None:
    home = home_at(tmp_path)
    path = records.folder(home) / "3f2a.json"
    records.write(home, MADE)
    right = path.read_text()
    path.write_text(right.replace("hvlab-3f2a-n1", "somebodys"))
    assert list(records.read_all(home)) == []
    path.write_text(right[: len(right) // 2])
    assert list(records.read_all(home)) == []


def test_labs_of_two_homes_have_different_marks_even_under_one_name(tmp_path: Path) -> None:
    here, there = Home(tmp_path / "a"), Home(tmp_path / "b")
    assert records.mark(here, "tiny", "3f2a") != records.mark(there, "tiny", "3f2a")
    assert len(records.mark(here, "x" * 32, "3f2a")) < 256


def test_cuts_are_persisted_in_the_lab_folder(tmp_path: Path) -> None:
    assert records.cuts(tmp_path) == ()
    now = (Cut(host="n1", network="csv", kind="heartbeat", share=0.5),)
    records.write_cuts(tmp_path, now)
    assert records.cuts(tmp_path) == now
