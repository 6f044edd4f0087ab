"""The entry point of the `hvlab` command."""

import gc
import sys

GC_THRESHOLD = 200_000
"""The garbage collector's generation 0 threshold.

A command's imports allocate about half this many objects, none of them garbage. Scanning them would
take an eighth of the time that a short command takes.
"""


def main() -> None:
    gc.set_threshold(GC_THRESHOLD)
    try:
        from lab.__main__ import main as run

        run()
    except KeyboardInterrupt:  # during the imports, or again while the first is reported
        sys.exit("hvlab: interrupted before completion")
    finally:
        gc.freeze()  # or the interpreter's exit scans them all several times
