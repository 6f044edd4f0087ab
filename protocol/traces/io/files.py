"""Reads and writes trace files, which may be compressed with gzip or xz."""

import gzip
import json
import lzma
import os
from pathlib import Path

from protocol.errors import Refused
from protocol.io.compressed import DAMAGE, decompressed
from protocol.io.os_errors import in_words
from protocol.io.text_file import decode_text
from protocol.json_text import parse_json
from protocol.names import PAGE_BYTES, VmSpec
from protocol.traces.trace import Trace, read_trace, trace_data
from protocol.units import MIB, exact_size
from protocol.workload import BUILTIN_TRACES

FILE_BYTES_MAX, QUICK_BYTES_MAX = 64 * MIB, 2 * MIB
BUILTIN_FOLDER = Path(__file__).parent.parent / "builtin"


class TooLarge(ValueError):
    """A file has more text than its reader takes."""


def read_text(path: Path, bytes_max: int = FILE_BYTES_MAX) -> str:
    """Return the text of a trace or CSV file, decompressed. Raises OSError or ValueError."""
    with path.open("rb") as file:
        try:
            with decompressed(file) as plain:
                content = plain.read(bytes_max + 1)
        except DAMAGE as error:
            raise ValueError(f"it is damaged or incomplete ({in_words(error)})") from None
    if len(content) > bytes_max:
        raise TooLarge(f"it is too large: the limit is {exact_size(bytes_max)} of text")
    return decode_text(content)


def is_quick_to_load(name: str) -> bool:
    """Return False for a trace whose parsing could keep other threads waiting for long."""
    try:
        if Path(name).is_file():
            read_text(Path(name), QUICK_BYTES_MAX)
    except (OSError, ValueError) as error:
        return not isinstance(error, TooLarge)
    return True


def load_trace(name: str) -> Trace:
    """Load a built-in trace or a file. Raises `Refused`."""
    path = BUILTIN_FOLDER / f"{name}.json.xz" if name in BUILTIN_TRACES else Path(name)
    try:
        if not path.is_file():  # a FIFO would block
            raise ValueError(f"expected a file, or one of {', '.join(BUILTIN_TRACES)}")
        text = read_text(path)
        if not text.lstrip().startswith("{"):
            raise ValueError(
                "it is not a JSON object in braces; hvlab trace import converts a CSV file"
            )
        return read_trace(parse_json(text))
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise Refused(f"Cannot read the trace {name}: {reason}.") from None


def load_trace_for(spec: VmSpec) -> Trace:
    """Load the trace of a VM's workload, and check that it fits. Raises `Refused`."""
    trace, usable_bytes = load_trace(spec.workload.trace), spec.usable_pages * PAGE_BYTES
    if trace.needed_bytes > usable_bytes:
        raise Refused(
            f"The trace {spec.workload.trace} does not fit in {exact_size(usable_bytes)}: let the "
            f"VM use {exact_size(trace.memory_bytes)} of memory."
        )
    return trace


def save_trace(trace: Trace, path: Path) -> None:
    """Replace the file atomically, compressed if its name ends in .gz or .xz. Raises OSError."""
    data = trace_data(trace)
    rows = ",\n".join(f"  {json.dumps(row)}" for row in data.pop("intervals"))
    head = json.dumps(data, indent=1).removesuffix("\n}")
    content = f'{head},\n "intervals": [\n{rows}\n ]\n}}\n'.encode()
    if len(content) > FILE_BYTES_MAX:
        raise OSError(0, f"the trace has more than {exact_size(FILE_BYTES_MAX)} of text")
    if path.suffix == ".gz":
        content = gzip.compress(content, mtime=0)
    elif path.suffix == ".xz":
        content = lzma.compress(content)
    if path.exists() and not path.is_file():  # such as /dev/stdout
        path.write_bytes(content)
        return
    partial = path.resolve().with_name(f".trace-{os.getpid()}")
    try:
        partial.write_bytes(content)
        partial.replace(path.resolve())
    finally:
        partial.unlink(missing_ok=True)
