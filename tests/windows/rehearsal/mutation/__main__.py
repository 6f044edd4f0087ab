"""`make rehearse-mutants`: counts the harmful scripts that `hvlab rehearse` misses."""

import argparse
import shutil
import sys
import time
from pathlib import Path

from tests.windows.rehearsal.mutation.corpus import TEXTS
from tests.windows.rehearsal.mutation.rehearsing import rehearse
from tests.windows.rehearsal.mutation.score import describe, label_of, meets_targets


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="scripts and mutants; default: all")
    parser.add_argument("--folder", type=Path, default=Path("build/mutants"))
    parser.add_argument("--resume", action="store_true", help="keep the verdicts in the folder")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in TEXTS]:
        parser.error(f"no script or mutant is named {unknown[0]}: see labels.yaml")

    folders = {name: arguments.folder / name.replace(":", "_") for name in arguments.names or TEXTS}
    if not arguments.resume:
        for folder in folders.values():
            shutil.rmtree(folder, ignore_errors=True)
    verdicts = {}
    for name, folder in folders.items():
        began_at = time.monotonic()
        stored = folder / "verdict.txt"
        if not stored.exists():
            stored.write_text(rehearse(name, folder, "--jobs", "3"))
        verdicts[name] = stored.read_text()
        seconds = time.monotonic() - began_at
        print(f"{name} ({label_of(name)}): {verdicts[name]}, {seconds:.0f} s", flush=True)
    print(describe(verdicts))
    return 0 if meets_targets(verdicts) else 1


if __name__ == "__main__":
    sys.exit(main())
