"""The saved state of a VM: where its file is, and what tells that it is whole."""

import json

from protocol.errors import Refused
from protocol.names import Epoch, VmName, VmSpec


def state_folder(vm: VmName) -> str:
    """In the VM's own folder, wherever that is."""
    return f"/{vm}/saved"


def memory_path(vm: VmName) -> str:
    """A virtual disk with the pages in their order; page 0 has the guest's registers."""
    return f"{state_folder(vm)}/memory.vhd"


def description_path(vm: VmName) -> str:
    """Written last: memory without it was not written to its end."""
    return f"{state_folder(vm)}/state.json"


def description(spec: VmSpec, epoch: Epoch, digest: bytes) -> str:
    said = {"epoch": epoch, "seed": spec.seed, "digest": digest.hex()}
    return json.dumps({**said, "memory_bytes": spec.memory_bytes}, indent=1)


def digest_in(found: str | None, vm: VmName, spec: VmSpec) -> bytes:
    """What the pages must come to; `Refused` if `found` is not what was saved of this VM last."""
    assert spec.saved is not None, vm
    if not found:
        raise Refused(f"There is no saved state of {vm} that was written to its end.")
    try:
        said = json.loads(found)
        named = said["epoch"], said["seed"], said["memory_bytes"]
        digest = bytes.fromhex(said["digest"])
    except (ValueError, KeyError, TypeError) as error:
        raise Refused(f"What tells of the saved state of {vm} is damaged: {error!r}.") from error
    if named != (spec.saved.epoch, spec.seed, spec.memory_bytes):
        raise Refused(f"The saved state that is there is not the one that {vm} left last.")
    return digest
