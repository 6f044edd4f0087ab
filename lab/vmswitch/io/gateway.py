"""The uplink on the loopback fabric: QEMU's user-mode network stack, without a machine.

It listens on the VM's address in 127/8 and forwards connections to the guest. It runs restricted,
so the guest cannot open a connection through it.
"""

import contextlib
import errno
import os
import socket
import subprocess
import tempfile
from ipaddress import IPv4Network
from pathlib import Path

from agent.vm.qemu.io.probe import find_qemu
from protocol.io.kernel import die_with_parent, pidfd_getfd, pidfd_open
from protocol.vm_switch import SERVICES, client_port, guest_address

GUEST_SUBNET = IPv4Network("10.127.0.0/16")
BACKLOG = 512
_BUFFER_BYTES = 4 << 20


def gateway_arguments(address: str, frames_fd: int) -> list[str]:
    """Return QEMU's options for the gateway of the VM at `address`."""
    forwards = (
        f"hostfwd=tcp:{address}:{client_port(port)}-{guest_address(address)}:{port}"
        for port in SERVICES.values()
    )
    stack = f"user,id=user,restrict=on,ipv6=off,net={GUEST_SUBNET},host={GUEST_SUBNET[1]}"
    return [
        *("-machine", "none", "-nodefaults", "-no-user-config", "-display", "none"),
        *("-netdev", ",".join((stack, *forwards))),
        *("-netdev", f"dgram,id=switch,local.type=fd,local.str={frames_fd}"),
        *("-netdev", "hubport,id=a,hubid=0,netdev=user"),
        *("-netdev", "hubport,id=b,hubid=0,netdev=switch"),
    ]


class Gateway:
    """The gateway process of one VM. `frames` is its Ethernet link. Raises OSError."""

    def __init__(self, address: str) -> None:
        program = find_qemu()
        if program is None:
            raise OSError(errno.ENOENT, "QEMU is not installed")
        self._has_backlog = False
        with contextlib.ExitStack() as cleanup:
            self._errors = cleanup.enter_context(tempfile.TemporaryFile())
            self.frames, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
            cleanup.enter_context(self.frames)
            with theirs:
                for end in (self.frames, theirs):
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER_BYTES)
                self._process = subprocess.Popen(
                    [program, *gateway_arguments(address, theirs.fileno())],
                    stdin=subprocess.DEVNULL,
                    stderr=self._errors,
                    pass_fds=[theirs.fileno()],
                    preexec_fn=die_with_parent,
                )
            cleanup.pop_all()

    def failure(self) -> str:
        """Return why the process has exited, or "" while it runs."""
        if self._process.poll() is None:
            self._raise_backlog()
            return ""
        self._errors.seek(0)
        lines = self._errors.read().decode(errors="replace").strip().splitlines()
        return lines[-1] if lines else f"exit status {self._process.returncode}"

    def _raise_backlog(self) -> None:
        """Enlarge the accept queues of the forwarded ports, once they are open.

        libslirp listens with a backlog of 1, so clients that connect together would wait seconds
        for their retransmitted SYNs.
        """
        if self._has_backlog:
            return
        count = 0
        with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
            pidfd = pidfd_open(self._process.pid)
            cleanup.callback(os.close, pidfd)
            for entry in Path(f"/proc/{self._process.pid}/fd").iterdir():
                if entry.is_socket():
                    with socket.socket(fileno=pidfd_getfd(pidfd, int(entry.name))) as sock:
                        if sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                            sock.listen(BACKLOG)
                            count += 1
        self._has_backlog = count >= len(SERVICES)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._errors.close()
        self.frames.close()
