"""Answers `Lab.output`, where the lab's folder can be read."""

from pathlib import Path

from agent.vm.qemu.io.console_log import LOG_BYTES_MAX, ConsoleLog
from agent.vm.qemu.program_output import program_output
from lab.errors import LabError


def read_output(folder: Path, vm_folder: str, seed: int, last_lines: int) -> dict[str, object]:
    """With a `last_lines` of 0, return all. Raises LabError rather than return less."""
    log = ConsoleLog(folder, vm_folder, seed)
    content = log.read()
    lines = program_output(content).split("\n")[:-1]
    if log.has_overflowed and not 0 < last_lines < len(lines):
        raise LabError(
            f"the program has printed more than {LOG_BYTES_MAX >> 20} MiB, and only the end is "
            f"kept: pass a last_lines below {len(lines)}"
        )
    text = "".join(f"{line}\n" for line in lines[-last_lines:])
    return {"text": text, "has_log": bool(content)}
