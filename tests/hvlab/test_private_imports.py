"""`hvlab` uses its own `protocol`, and leaves that name to the user."""

import os
import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, pickle, sys
{before}
import hvlab
from hvlab.io.api import Api

try:
    asyncio.run(Api(["no-url"], timeout_s=0).get("/vms"))
except hvlab.Unreachable as error:
    print(type(pickle.loads(pickle.dumps(error))))

import protocol
print(protocol.OWNER, [name for name in sys.modules if name.startswith("protocol.")])
"""


@pytest.mark.live
@pytest.mark.parametrize("before", ["import protocol", ""], ids=["user first", "hvlab first"])
def test_program_with_its_own_protocol_gets_both(tmp_path, before):
    (tmp_path / "protocol.py").write_text("OWNER = 'user'")

    run = subprocess.run(
        [sys.executable, "-c", PROGRAM.format(before=before)],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": ""},
        capture_output=True,
        text=True,
        check=False,
    )

    assert run.stderr == ""
    assert run.stdout.splitlines() == ["<class 'hvlab.errors.Unreachable'>", "user []"]
