"""The comparison itself: additions pass, removals and renames fail."""

from typing import Annotated

import pytest
import typer

from tests.compatibility.interface import (
    SNAPSHOT,
    format_snapshot,
    parse_snapshot,
    select_documented,
)
from tests.compatibility.pins import HERE, assert_kept, key_paths, leaves
from tests.compatibility.surfaces import command_lines, schema_lines

VM = {"name": "a", "disks": [{"path": "p"}]}


def test_added_json_key_passes():
    assert_kept(key_paths(VM), key_paths({"name": "b", "disks": [{"path": "q", "size": 1}]}))


@pytest.mark.parametrize("disks", [[{}], [{"file": "p"}], {"path": "p"}])
def test_removed_renamed_or_moved_json_key_fails(disks):
    with pytest.raises(AssertionError, match=r"\.disks\[\]\.path"):
        assert_kept(key_paths(VM), key_paths({"name": "a", "disks": disks}))


def test_stored_value_that_falls_back_to_a_default_fails():
    with pytest.raises(AssertionError, match="streams = 2"):
        assert_kept(leaves({"streams": 2}), leaves({"streams": 1}))


def program_with(*flags):
    app = typer.Typer(add_completion=False)

    @app.command()
    def force(confirmed: Annotated[bool, typer.Option(*flags)] = False): ...

    return command_lines(typer.main.get_command(app), "force")


def test_flag_with_a_new_alias_passes():
    assert_kept(program_with("--old"), program_with("--new", "--old"))


def test_renamed_flag_fails():
    with pytest.raises(AssertionError, match="force --old"):
        assert_kept(program_with("--old"), program_with("--new"))


def test_enum_may_grow_but_not_shrink():
    small, large = ([*schema_lines({"enum": values}, "Mode")] for values in (["a"], ["a", "b"]))

    assert_kept(small, large)
    with pytest.raises(AssertionError, match='Mode = "b"'):
        assert_kept(large, small)


def test_only_documented_names_are_selected():
    offered = {"commands": {"hvlab up --name is optional", "hvlab up --hidden is optional"}}

    selected = select_documented(offered, {"hvlab", "up", "--name"})

    assert selected == {"commands": {"hvlab up --name is optional"}}


def test_json_key_is_selected_once_for_a_group_of_commands():
    offered = {"live-a": {"vm create: .name", "vm create: .job"}, "live-b": {"vm show: .name"}}

    selected = select_documented(offered, {"vm", "create", "show", "name", "job"})

    assert selected == {"live-a": {"vm create: .job"}, "live-b": {"vm show: .name"}}


def test_snapshot_is_written_as_it_is_read():
    text = SNAPSHOT.read_text(encoding="utf-8")

    assert format_snapshot(parse_snapshot(text)) == text


def test_pinned_text_stays_small():
    texts = (path.read_text(encoding="utf-8") for path in HERE.rglob("*.txt"))

    assert sum(text.count("\n") for text in texts) <= 6100
