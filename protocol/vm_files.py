"""The layout of a VM's folder, on a volume, on a node and in an export."""

from protocol.names import VmName

FILE_IN_THE_WAY = "already exists, and is not this VM's to overwrite"
"""Part of the reason for a failed move or import that wrote nothing, so nothing is cleaned up."""


def configuration_path(folder: VmName) -> str:
    """Return the path of the configuration. It is written last and marks the files as complete."""
    return f"/{folder}/{folder}.json"


def state_folder(folder: VmName) -> str:
    """Return the saved state's folder."""
    return f"/{folder}/saved"


def memory_path(folder: VmName) -> str:
    """Return the path of the VHD with the pages in order. Page 0 holds the guest's registers."""
    return f"{state_folder(folder)}/memory.vhd"


def metadata_path(folder: VmName) -> str:
    """Return the path of the saved state's metadata, which is written after the memory."""
    return f"{state_folder(folder)}/state.json"
