"""Answers `Lab.output` and gives a failed test its consoles, where the lab's folder can be read."""

from collections.abc import Sequence
from pathlib import Path

from agent.vm.qemu.io.console_log import LOG_BYTES_MAX, LOGS_FOLDER, ConsoleLog, read_log
from agent.vm.qemu.program_output import NEW_TEST, program_output, whole_console
from lab.common.errors import LabError
from protocol.api.vms import Vm


def read_output(folder: Path, vm_folder: str, seed: int, last_lines: int) -> dict[str, object]:
    """With a `last_lines` of 0, return all. Raises LabError rather than return less."""
    log = ConsoleLog(folder, vm_folder, seed)
    content = log.read()
    _, is_reset, of_test = content.rpartition(NEW_TEST)
    lines = program_output(of_test).split("\n")[:-1]
    if log.has_overflowed and not is_reset and not 0 < last_lines < len(lines):
        raise LabError(
            f"the program has printed more than {LOG_BYTES_MAX >> 20} MiB, and only the end is "
            f"kept: pass a last_lines below {len(lines)}"
        )
    text = "".join(f"{line}\n" for line in lines[-last_lines:])
    return {"text": text, "has_log": bool(content)}


def read_consoles(folder: Path, vms: Sequence[Vm]) -> dict[str, str]:
    """Return each console's whole log by its VM's name, or by its file's if `vms` lacks the VM."""
    names = {ConsoleLog(folder, vm["folder"], vm["seed"]).path: vm["name"] for vm in vms}
    paths = {path.with_suffix("") for path in (folder / LOGS_FOLDER).glob("*")}
    return {
        names.get(path, path.name): whole_console(read_log(path)).decode(errors="replace")
        for path in paths
    }
