"""Fuzzes the page receiver: `python -m tests.fuzz`.

With atheris installed, fuzzing is coverage-guided and the arguments are libFuzzer's, such as
`-max_total_time=60` or a file to replay. Without it, inputs are random and the first argument is
their number.
"""

import importlib
import importlib.util
import os
import sys


def main(args: list[str]) -> None:
    if importlib.util.find_spec("atheris") is None:
        pages = importlib.import_module("tests.fuzz.pages")
        count = int(args[0]) if args and args[0].isdecimal() else 10_000
        for _ in range(count):
            pages.try_one(os.urandom(512))
        print(f"fuzz: {count} inputs, drawn blindly since atheris is not installed; none was fatal")
        return
    atheris = importlib.import_module("atheris")
    with atheris.instrument_imports(include=["agent"]):
        pages = importlib.import_module("tests.fuzz.pages")
    atheris.Setup([sys.argv[0], *args], pages.try_one)
    atheris.Fuzz()


if __name__ == "__main__":
    main(sys.argv[1:])
