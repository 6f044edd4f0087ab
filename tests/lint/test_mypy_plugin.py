"""The plug-in makes mypy report a key that `get` reads and the TypedDict lacks."""

import subprocess
import sys
from pathlib import Path

import pytest

PLUGIN = Path(__file__).with_name("mypy_plugin.py")
SAMPLE = """\
from typing import TypedDict

class Node(TypedDict):
    name: str

def read(node: Node) -> None:
    node.get("name")
    node.get("nmae")
"""


@pytest.mark.slow
def test_get_of_an_unknown_key_is_an_error(tmp_path):
    (tmp_path / "sample.py").write_text(SAMPLE)
    (tmp_path / "mypy.ini").write_text(f"[mypy]\nplugins = {PLUGIN}\n")
    command = [sys.executable, "-m", "mypy", "sample.py"]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    (error,) = [line for line in done.stdout.splitlines() if ": error:" in line]
    assert error.startswith("sample.py:8:")
    assert "nmae" in error
