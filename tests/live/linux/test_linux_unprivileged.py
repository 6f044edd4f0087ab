"""An ordinary user migrates a Linux guest on loopback, also without ptrace and userfaultfd."""

import contextlib
import json
import os
import socket
import struct
import subprocess
from pathlib import Path

import pytest

from linux_image.io.cache import VARIABLE, require_image
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.support import without_tracing
from tests.support.needs import needs_kernel_tracking, needs_linux_guest, needs_program
from tests.support.other_user import ask, other_users_socket
from tests.support.unprivileged import NOBODY, unprivileged

pytestmark = [pytest.mark.live, needs_linux_guest, needs_program("ssh", "openssh-client")]

TOPOLOGY = """
name: plain
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
"""


def check_only_owner_reaches(redis):
    """The lab's owner is nobody, so the other user is the one before."""
    request = b"INCR private\r\n"
    for linger in (1, 0):  # a client that does not wait: it resets, or closes
        with other_users_socket(NOBODY - 1) as hasty, contextlib.suppress(ConnectionError):
            hasty.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
            hasty.connect(redis)
            hasty.sendall(request)
    assert ask(other_users_socket(NOBODY - 1), redis, request) == b""
    assert ask(other_users_socket(NOBODY), redis, request) == b":1\r\n"


@pytest.mark.parametrize("may_trace", [pytest.param(True, marks=needs_kernel_tracking), False])
def test_pre_copy_works_and_post_copy_is_refused(tmp_path, may_trace):
    cli = Cli(tmp_path, TOPOLOGY)
    prefix = [*unprivileged(tmp_path), *(() if may_trace else without_tracing.PREFIX)]
    env = {**cli.env, "HOME": str(tmp_path), VARIABLE: str(require_image().folder)}
    env.pop("HVLAB_LINUX_TRACKER", None)
    is_permitted = Path("/proc/sys/vm/unprivileged_userfaultfd").read_text().strip() == "1"

    def hvlab(*args, code=0):
        argv = [*prefix, *cli.argv(*args, "--json")]
        done = subprocess.run(
            argv, cwd=ROOT, env=env, capture_output=True, text=True, timeout=WITHIN_S, check=False
        )
        assert done.returncode == code, done
        return json.loads(done.stdout)

    hvlab("up", str(cli.topology))
    try:
        hvlab("vm", "create", "lin", "--guest", "linux", "--memory", "128MiB")
        if not may_trace:
            wait = "until redis-cli ping; do sleep 0.1; done"
            argv = [*prefix, *cli.argv("vm", "ssh", "lin", "--", wait)]
            subprocess.run(argv, cwd=ROOT, env=env, timeout=2 * WITHIN_S, check=True)
            if os.geteuid() == 0:
                host, port = hvlab("vm", "show", "lin")["ports"]["redis"].split(":")
                check_only_owner_reaches((host, int(port)))
        is_refused = not (may_trace and is_permitted)
        post_copy = hvlab("migrate", "lin", "--policy", "post-copy", code=int(is_refused))
        moved = hvlab("migrate", "lin", "--verify", "full")
    finally:
        hvlab("down", "--all", "--yes")

    assert (moved["outcome"], moved["verified"]) == ("completed", True)
    if is_refused:
        lack = "vm.unprivileged_userfaultfd" if may_trace else "the kernel's dirty tracking"
        assert post_copy["error"]["code"] == "post-copy-unavailable"
        assert lack in post_copy["error"]["message"]
    assert all((round_["compared_pages"] == 0) is may_trace for round_ in moved["rounds"])
