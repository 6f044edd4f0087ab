"""The tree of checkpoints, against a model in which a layer is a dict of sectors."""

import json
from dataclasses import replace

import pytest
from hypothesis import given, strategies

from protocol.checkpoints.files import format_tree, is_checkpoint_file, parse_tree
from protocol.checkpoints.tree import Checkpoint, Tree
from protocol.errors import Refused
from protocol.names import Fill, SavedState, VmDisk, VmSpec, Workload

DISK = "a/disk1.vhd"
SPEC = VmSpec(4096, Workload("idle"), Fill.ZERO, 1, (VmDisk("Volume1", DISK, 512),), "Volume1")


def created(tree, id, spec=SPEC):
    return replace(tree.with_created(Checkpoint(id, f"c{id}", 0.0, spec)), revision=id)


def cleaned(tree):
    while step := tree.next_cleanup():
        tree = tree.after(step)
    return tree


def view(tree, files, names):
    parents, name = {layer.name: layer.parent for layer in tree.layers}, tree.layer_of(DISK, names)
    seen = {}
    while name:
        seen, name = files.get(name, {}) | seen, parents[name]
    return files[""] | seen


STEPS = strategies.tuples(
    strategies.sampled_from(["create", "create", "apply", "delete", "subtree", "clean", "clean"]),
    strategies.integers(0, 5),
)


@given(strategies.lists(STEPS, max_size=40))
def test_any_sequence_keeps_the_data_of_the_guest_and_of_every_checkpoint(steps):
    tree, files, now, frozen = Tree(), {"": {}}, {}, {}
    for number, (action, choice) in enumerate(steps, start=1):
        files.setdefault(tree.layer_of(DISK, tree.active), {})[choice] = now[choice] = number
        chosen = tree.checkpoints and tree.checkpoints[choice % len(tree.checkpoints)]
        if action == "create":
            tree, frozen[number] = created(tree, number), dict(now)
        elif action == "apply" and chosen:
            tree, now = tree.with_applied(chosen, number), dict(frozen[chosen.id])
        elif action == "clean" and (step := tree.next_cleanup()):
            content = files.pop(step.layer.name, {})
            if step.merges:
                files.setdefault(step.layer.parent, {}).update(content)
            tree = tree.after(step)
        elif action != "clean" and chosen:
            tree = tree.without(tree.subtree(chosen.id) if action == "subtree" else [chosen.id])
        assert view(tree, files, tree.active) == now
        for checkpoint in tree.checkpoints:
            assert view(tree, files, checkpoint.layers) == frozen[checkpoint.id]
        assert parse_tree(format_tree(tree), "tree.json") == tree
    assert cleaned(tree.without(tree.subtree(0)[1:])).is_empty


def test_disk_that_a_restored_vm_lacks_keeps_its_active_layer():
    later = VmDisk("Volume1", "a/disk2.vhd", 512)
    tree = created(Tree(), 1, replace(SPEC, disks=(*SPEC.disks, later)))
    newest = tree.layer_of(later.path, tree.active)

    tree = created(tree, 2)
    assert newest not in tree.find(2).layers

    tree = cleaned(tree.with_applied(tree.find(2), 3).without([2]))
    assert tree.layer_of(later.path, tree.active) == newest
    assert parse_tree(format_tree(tree), "tree.json") == tree


def test_deleted_branch_point_keeps_its_layer_until_one_branch_is_left():
    tree = created(created(Tree(), 1), 2)
    tree = cleaned(tree.with_applied(tree.find(1), 3).without([1]))

    assert [(checkpoint.id, checkpoint.parent) for checkpoint in tree.checkpoints] == [(2, 0)]
    assert (tree.current, len(tree.layers)) == (0, 2)
    assert cleaned(tree.without([2])).is_empty


def test_only_deleted_checkpoints_with_memory_are_discarded():
    tree = created(created(Tree(), 1), 2, replace(SPEC, saved=SavedState(1)))

    assert tree.without([1, 2]).discarded == (2,)


@pytest.mark.parametrize(
    "damage",
    [
        {"format": 2},
        {"layers": [{"name": "../../other.avhd", "disk": DISK}]},
        {"layers": [{"name": "1-1.avhd", "disk": DISK, "parent": "1-1.avhd"}]},
        {"active": ["9-1.avhd"]},
        {"current": 7},
        {"revision": 2**70},
        {"revision": 0},
        {"discarded": [1]},
        {"checkpoints": [{"id": 1}]},
        {"unknown": 1},
    ],
    ids=str,
)
def test_damaged_tree_is_refused_by_name(damage):
    text = json.dumps(json.loads(format_tree(created(Tree(), 1))) | damage)

    with pytest.raises(Refused, match=r"Volume1/a/tree\.json"):
        parse_tree(text, "Volume1/a/tree.json")


@pytest.mark.parametrize("text", ["", "[]", "{", "null"])
def test_text_that_is_no_tree_is_refused(text):
    with pytest.raises(Refused, match="damaged"):
        parse_tree(text, "tree.json")


def test_user_disk_in_a_folder_named_checkpoints_is_not_a_checkpoint_file():
    assert is_checkpoint_file("a/checkpoints/17-1.avhd")
    assert is_checkpoint_file("/a/checkpoints/17/memory.vhd")
    assert is_checkpoint_file("/VMs/a/checkpoints/tree.json")
    assert not is_checkpoint_file("a/checkpoints/data.vhd")
