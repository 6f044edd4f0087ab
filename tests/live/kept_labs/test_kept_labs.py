"""Labs that are kept between test runs, for an ordinary user on a machine without a network."""

from pathlib import Path

import pytest

from tests.live.wires import needs_rights
from tests.support.live.user_checks import run_checks
from tests.support.needs import needs_linux_guest, needs_program

CHECKS = Path(__file__).with_name("kept_lab_checks.py")

pytestmark = [pytest.mark.live, needs_rights]


def test_cache_builds_restores_and_says_so(tmp_path):
    done = run_checks(tmp_path, CHECKS, "-k", "not linux")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "test_it.py::set_up: restored in" in done.stdout.partition("= kept labs =")[2]


@needs_linux_guest
@needs_program("ssh", "openssh-client")
@needs_program("redis-cli", "redis-tools")
@pytest.mark.parametrize("fabric", ["loopback", "netns"])
def test_linux_guests_go_on_in_a_copy(tmp_path, fabric):
    done = run_checks(tmp_path, CHECKS, "-k", "linux", fabric=fabric)

    assert done.returncode == 0, done.stdout + done.stderr
