"""Chooses folders and paths. It prefers those in use, on any volume, and their near misses."""

from protocol.vm_files import node_of
from tests.live.model import names
from tests.live.model.luns import is_disk
from tests.live.model.operations import subjects
from tests.live.model.shell import literal


def any_name(lab):
    return names.as_file_name(lab.random.choice(lab.names))


def respelled(lab, path):
    """Return a path below a volume with another spelling of some of its names."""
    stem, dot, extension = path.rpartition(".")
    return f"{lab.random.choice(names.spellings(stem) or [stem])}{dot}{extension}"


def _paths_in_use(lab):
    return [at.partition("/")[2] for at in subjects.disks(lab) if is_disk(at)]


def _reserved_folder(lab, root):
    """Return a folder that a VM on `root` has, or would have if it were saved or checkpointed."""
    folders = [vm.folder for vm in lab.lists.vms.values() if vm.home == root] or [any_name(lab)]
    return f"{lab.random.choice(folders)}/{lab.random.choice(names.RESERVED)}"


def any_folder(lab, root=""):
    """Return a folder below `root`, a volume or a drive. It is empty for the top."""
    of_vms = [vm.folder for vm in lab.lists.vms.values()] or [any_name(lab)]
    of_disks = [path.rpartition("/")[0] for path in _paths_in_use(lab)] or [""]
    used = lab.random.choice([*of_vms, *of_disks])
    return lab.random.choice(
        [
            "",
            used,
            any_name(lab),
            f"{used}/{any_name(lab)}".lstrip("/"),
            _reserved_folder(lab, root),
            _reserved_folder(lab, root),
        ]
    )


def any_path(lab, root=None, near=()):
    """Return a location for a disk, which may be taken or invalid.

    `root` is a volume, or a drive such as `node1:`. The disks in `near` are the likeliest models.
    """
    at = _any_path(lab, root or subjects.any_volume(lab), near)
    if getattr(lab.lists.vhds.get(at), "missing", False):  # a new file would become its VM's disk
        return f"{root_of(at)}/other{next(lab.numbers)}.vhd"
    return at


def _any_path(lab, root, near):
    stem = lab.random.choice((any_name(lab), f"{any_name(lab)[:40]}{next(lab.numbers)}"))
    fresh = f"{any_folder(lab, root)}/{stem}.vhd".lstrip("/")
    models = [at.partition("/")[2] for at in near if is_disk(at)] or _paths_in_use(lab)
    if not models or lab.random.random() < 0.4:
        return f"{root}/{fresh}"
    model = lab.random.choice(models)
    return f"{root}/{lab.random.choice((model, respelled(lab, model)))}"


def any_root(lab, node):
    return lab.random.choice((subjects.any_volume(lab), f"{node}:"))


def root_of(at):
    return at.partition("/")[0]


def windows_path(at):
    """Return a location as the node with that drive shows it."""
    path = f"C:/{at.partition('/')[2]}" if node_of(at) else f"C:/ClusterStorage/{at}"
    return path.rstrip("/").replace("/", "\\")


def path_literal(at):
    return literal(windows_path(at))
