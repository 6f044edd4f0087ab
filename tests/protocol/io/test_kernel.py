"""A pidfd becomes readable when its process exits, and cannot signal it once it is reaped."""

import os
import select
import signal
import subprocess

import pytest

from protocol.io.kernel import pidfd_open, pidfd_send_signal


def test_pidfd_signals_live_process_and_fails_after_exit() -> None:
    process = subprocess.Popen(["sleep", "60"])
    handle = pidfd_open(process.pid)
    try:
        assert select.select([handle], [], [], 0)[0] == [], "it runs"
        pidfd_send_signal(handle, signal.SIGKILL)
        assert select.select([handle], [], [], 60)[0] == [handle]
        assert process.wait() == -signal.SIGKILL
        with pytest.raises(ProcessLookupError):
            pidfd_send_signal(handle, signal.SIGKILL)
        with pytest.raises(ProcessLookupError):
            pidfd_open(process.pid)
    finally:
        os.close(handle)
