"""Where a VM's checkpoints lie in its folder, and the format of the file that has their tree."""

import json
import re

from protocol.advice import advise
from protocol.checkpoints.tree import CHECKPOINTS_MAX, Tree
from protocol.errors import BadFrame, Refused
from protocol.formats import check_format
from protocol.json_text import parse_json
from protocol.records import from_plain, to_plain
from protocol.schema import Schema

TREE_FORMAT = 1
TREE_BYTES_MAX = 768 << 10
"""A tree must fit into a message and into the VM's row."""

FOLDER = "checkpoints"
TREE_FILE = "tree.json"
_SCHEMA = Schema()
_LAYER_NAME = re.compile(r"[0-9]{1,19}-[0-9]{1,3}\.avhd")
_FILE = re.compile(
    rf"[^/]/{FOLDER}/(tree\.json|{_LAYER_NAME.pattern}|[0-9]+/(memory\.vhd|state\.json))$", re.I
)


def rescue_remedy(vm: str = "VM", disk: str = "PATH") -> str:
    """Say how to save the data of a VM whose checkpoints are unusable. Pass what is known."""
    return (
        f"`{advise('vhd convert', disk, 'NEW_PATH')}` copies an intact disk of the VM. For an "
        f"older state, give it a file that `{advise('checkpoint list', vm, json=True)}` names, or "
        "--base."
    )


class DamagedTree(Refused):
    """The file that has the tree cannot be parsed."""


def checkpoints_folder(folder: str) -> str:
    return f"/{folder}/{FOLDER}"


def tree_path(folder: str) -> str:
    return f"{checkpoints_folder(folder)}/{TREE_FILE}"


def layer_path(folder: str, name: str) -> str:
    return f"{checkpoints_folder(folder)}/{name}"


def memory_folder(folder: str, checkpoint: int) -> str:
    return f"{checkpoints_folder(folder)}/{checkpoint}"


def is_checkpoint_file(path: str) -> bool:
    """Return whether a path is that of a tree, a layer or a checkpoint's memory."""
    return bool(_FILE.search(path))


def format_tree(tree: Tree) -> str:
    """Raises `Refused` if the tree is too large."""
    text = json.dumps({"format": TREE_FORMAT, **to_plain(tree)}, separators=(",", ":"))
    if len(text) > TREE_BYTES_MAX:
        raise Refused("the configurations in the checkpoints are too large: delete a checkpoint")
    return text


def parse_tree(text: str, path: str) -> Tree:
    """Raises `Refused`, naming `path`, if the text is damaged or has a newer format."""
    try:
        data = parse_json(text)
        check_format(data, path, TREE_FORMAT)
        if not isinstance(data, dict) or len(text) > TREE_BYTES_MAX:
            raise ValueError(f"expected an object of at most {TREE_BYTES_MAX} bytes")
        tree: Tree = from_plain(Tree, {key: data[key] for key in data.keys() - {"format"}})
        _SCHEMA.serializer(Tree).pack(tree)
        _check_references(tree)
    except (ValueError, OverflowError, BadFrame) as error:
        raise DamagedTree(f"{path} is damaged: {error}.") from error
    return tree


def _check_references(tree: Tree) -> None:
    disks, ids = dict[str, str](), {0}
    for layer in tree.layers:
        if not _LAYER_NAME.fullmatch(layer.name) or layer.name in disks:
            raise ValueError(f"invalid layer {layer.name[:80]!r}")
        if layer.parent and disks.get(layer.parent) != layer.disk:
            raise ValueError(f"layer {layer.name} has no parent before it")
        disks[layer.name] = layer.disk
    for checkpoint in tree.checkpoints:
        is_new = checkpoint.id not in ids and 0 < checkpoint.id <= tree.revision
        if not (is_new and checkpoint.parent in ids and disks.keys() >= set(checkpoint.layers)):
            raise ValueError(f"checkpoint {checkpoint.id} has a wrong id, parent or layer")
        ids.add(checkpoint.id)
    if tree.current not in ids or not disks.keys() >= set(tree.active):
        raise ValueError("the VM's present state has a wrong checkpoint or layer")
    if len(tree.checkpoints) > CHECKPOINTS_MAX or ids & set(tree.discarded):
        raise ValueError("it has too many checkpoints, or a deleted one")
