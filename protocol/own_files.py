"""The names of the files that hvlab itself puts into a VM's folder, besides its virtual disks.

A clean-up removes these, and never a folder with whatever is in it. Paths start with the VM's
folder, with or without a leading slash.
"""

import re

from protocol.checkpoints.files import checkpoints_folder, is_checkpoint_file
from protocol.names import VmName
from protocol.naming import has_file, same_file
from protocol.vm_files import MEMORY_FILE, METADATA_FILE, configuration_path, state_folder

RESERVATION_FILE = "reserved.new"
"""Takes up the space that a checkpoint job needs later. Listings leave out names like this."""

_TEMPORARY_SUFFIX = re.compile(r"\.[0-9a-f]+\.new$")


def final_path(path: str) -> str:
    """Return the path that a temporary file is about to be renamed to, or else `path`."""
    return _TEMPORARY_SUFFIX.sub("", path)


def is_state_file(name: str) -> bool:
    """Return whether a name is that of a file of a saved state, or of a checkpoint's memory."""
    local_temporary = "state.new"
    return has_file(
        (MEMORY_FILE, METADATA_FILE, RESERVATION_FILE, local_temporary), final_path(name)
    )


def is_own_file(path: str) -> bool:
    """Return whether a path is that of a configuration, a saved state or a checkpoint."""
    path = "/" + final_path(path).removeprefix("/")
    folder = VmName(path.split("/")[1])
    parent, _, name = path.rpartition("/")
    if same_file(parent, checkpoints_folder(folder)):
        return is_checkpoint_file(path)
    above, _, number = parent.rpartition("/")
    is_memory_folder = same_file(above, checkpoints_folder(folder)) and number.isdecimal()
    if is_memory_folder or same_file(parent, state_folder(folder)):
        return is_state_file(name)
    return same_file(path, configuration_path(folder))
