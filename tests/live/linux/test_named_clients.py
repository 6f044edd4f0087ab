"""Named clients, for an ordinary user on a machine without a network."""

from pathlib import Path

import pytest

from tests.live.wires import needs_rights
from tests.support.live.user_checks import run_checks
from tests.support.needs import needs_linux_guest, needs_program

HERE = Path(__file__).parent

pytestmark = [
    pytest.mark.live,
    needs_rights,
    needs_linux_guest,
    needs_program("ssh", "openssh-client"),
    needs_program("redis-cli", "redis-tools"),
    needs_program("curl", "curl"),
]


@pytest.mark.parametrize("fabric", ["loopback", "netns"])
def test_programs_are_machines_on_the_network(tmp_path, fabric):
    done = run_checks(tmp_path, HERE / "named_client_checks.py", fabric=fabric)

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("options", [(), ("-n", "2")], ids=["alone", "workers"])
def test_process_of_the_tests_is_a_client(tmp_path, options):
    done = run_checks(tmp_path, HERE / "own_client_checks.py", "--hvlab-client=tests", *options)

    assert done.returncode == 0, done.stdout + done.stderr
