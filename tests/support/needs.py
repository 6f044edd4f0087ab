"""Skip tests that need something this machine lacks. In CI, conftest.py makes a skip fail.

`make test` installs no system package, so every test that needs one is extended.
"""

import pytest

from agent.memory.io.dirty_tracker import probe_kernel
from lab.deploy.doctor import is_installed, user_namespace_problem
from linux_image.io.cache import find_image
from tests.support import tiers

_TRACKING_PROBLEM = probe_kernel()
needs_kernel_tracking = pytest.mark.skipif(
    _TRACKING_PROBLEM is not None,
    reason=f"no kernel dirty page tracking (PAGEMAP_SCAN, Linux 6.7): {_TRACKING_PROBLEM}",
)
POST_COPY_IF_POSSIBLE = "2008r2" if _TRACKING_PROBLEM else "post-copy"
"""The policy for a test that is worth running also on a machine that refuses post-copy."""


def _reason(program: str, package: str) -> str:
    return f"{program} is not installed (Debian package {package})"


def needs_program(program: str, package: str) -> pytest.MarkDecorator:
    """Return a mark that makes a test extended, and skips it unless `program` is installed."""
    return pytest.mark.needs_package("" if is_installed(program) else _reason(program, package))


def skip_without(program: str, package: str) -> None:
    """Like `needs_program`, for fixtures and helpers. The test must not be a basic one."""
    if tiers.basic_test is not None:
        pytest.fail(f"{tiers.basic_test} needs {program}: mark it with needs_program")
    if not is_installed(program):
        pytest.skip(_reason(program, package))


def skip_without_user_namespaces() -> None:
    if problem := user_namespace_problem():
        pytest.skip(problem)


def _linux_guest_problem() -> str | None:
    if not is_installed("qemu-system-x86_64"):
        return _reason("qemu-system-x86_64", "qemu-system-x86")
    if find_image() is None:
        return "the Linux guest image is not built (hvlab image build)"
    return None


_LINUX_PROBLEM = _linux_guest_problem()
needs_linux_guest = pytest.mark.needs_package(
    f"no Linux guests: {_LINUX_PROBLEM}" if _LINUX_PROBLEM else ""
)
