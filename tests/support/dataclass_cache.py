"""Caches the bytecode of the methods that `dataclasses` generates, in the processes of a test run.

Python compiles them at every import, which is a large part of a program's start, and the extended
tests start thousands of programs. The key is the generated source, so no entry can be out of date.

`python -m tests.support.dataclass_cache` installs this file into the virtual environment. It has
no effect on processes that pytest has not started, such as benchmarks.
"""

import contextlib
import dataclasses
import importlib.util
import marshal
import os
import sys
from pathlib import Path

NAME = "hvlab_test_dataclass_cache"
FOLDER = Path(sys.prefix) / "dataclass-cache"
START_HOOK = f"import os; 'PYTEST_VERSION' in os.environ and __import__('{NAME}').enable()\n"


def compiled(source):
    entry = FOLDER / importlib.util.source_hash(source.encode()).hex()
    with contextlib.suppress(OSError, EOFError, ValueError):
        return marshal.loads(entry.read_bytes())
    code = compile(source, "<string>", "exec")
    with contextlib.suppress(OSError):  # some tests run as another user
        unfinished = entry.with_suffix(f".{os.urandom(8).hex()}")
        unfinished.write_bytes(marshal.dumps(code))
        unfinished.chmod(0o644)  # a lab's programs have a umask of 077
        unfinished.replace(entry)
    return code


def cached_exec(source, *namespaces):
    exec(compiled(source), *namespaces)


def enable():
    dataclasses.exec = cached_exec  # hides the built-in function in that module only


def install():
    import sysconfig

    packages = Path(sysconfig.get_path("purelib"))
    FOLDER.mkdir(exist_ok=True)
    (packages / f"{NAME}.py").write_bytes(Path(__file__).read_bytes())
    (packages / f"{NAME}.pth").write_text(START_HOOK)


if __name__ == "__main__":
    install()
