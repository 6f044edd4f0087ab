"""The uplink on the loopback fabric: QEMU's user-mode network stack, without a machine.

It listens on the VM's address in 127/8 and forwards the connections of the lab's owner to the
guest. It runs restricted, so the guest cannot open a connection through it.

QEMU accepts a client before it asks the guest. So while a port of the guest cannot be reached, a
`SilentPort` takes the place of QEMU's listener. Open connections stay.
"""

import contextlib
import errno
import logging
import os
import socket
import stat
import subprocess
import tempfile
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial

from agent.vm.qemu.io.monitor import Monitor, MonitorClosed
from agent.vm.qemu.io.probe import find_qemu
from lab.net.tcp_table import tcp_sockets
from lab.net.vmswitch.forwarding import ARP, is_syn, refusal_of, source_port
from lab.net.vmswitch.io.listed_clients import ListedClients
from lab.net.vmswitch.io.silent_port import SilentPort
from protocol.guest_ports import Forward, avoid_host_ports
from protocol.io.kernel import die_with_parent, disconnect, pidfd_getfd, pidfd_open
from protocol.io.owner_gate import VmGate, has_unread_data
from protocol.io.port_holders import find_holder
from protocol.vm_switch import GUEST_SUBNET, guest_address

BACKLOG = 512
MONITOR_TIMEOUT_S = 10.0
_BUFFER_BYTES = 4 << 20

log = logging.getLogger(__name__)


def _rule(address: str, forward: Forward) -> str:
    return f"tcp:{address}:{forward.client}-{guest_address(address)}:{forward.guest}"


def gateway_arguments(
    address: str, forwards: Iterable[Forward], *, frames_fd: int, monitor_fd: int
) -> list[str]:
    """Return QEMU's options for the gateway of the VM at `address`."""
    rules = (f"hostfwd={_rule(address, forward)}" for forward in forwards)
    stack = f"user,id=user,restrict=on,ipv6=off,net={GUEST_SUBNET},host={GUEST_SUBNET[1]}"
    return [
        *("-machine", "none", "-nodefaults", "-no-user-config", "-display", "none"),
        *("-chardev", f"socket,id=monitor,fd={monitor_fd}"),
        *("-qmp", "chardev:monitor"),
        *("-netdev", ",".join((stack, *rules))),
        *("-netdev", f"dgram,id=switch,local.type=fd,local.str={frames_fd}"),
        *("-netdev", "hubport,id=a,hubid=0,netdev=user"),
        *("-netdev", "hubport,id=b,hubid=0,netdev=switch"),
    ]


class Gateway:
    """The gateway process of one VM. `frames` is its Ethernet link. Raises OSError.

    `silent_ports` is as in `silence`.
    """

    def __init__(
        self, address: str, forwards: Sequence[Forward], silent_ports: Collection[int] = ()
    ) -> None:
        program = find_qemu()
        if program is None:
            raise OSError(errno.ENOENT, "QEMU is not installed")
        self._address = address
        self._forwards = avoid_host_ports(address, forwards, find_holder)
        self._silent: dict[Forward, SilentPort] = {}
        self._has_backlog = False
        self._is_listening = False
        self._gate = VmGate()
        self._checked: set[int] = set()
        with contextlib.ExitStack() as cleanup:
            self._errors = cleanup.enter_context(tempfile.TemporaryFile())
            cleanup.callback(self._close_silent_ports)
            for forward in self._forwards:
                if forward.guest in silent_ports:
                    self._silent[forward] = SilentPort(address, forward.client)
            self._monitor_socket, their_monitor = socket.socketpair()
            cleanup.enter_context(self._monitor_socket).settimeout(MONITOR_TIMEOUT_S)
            self.frames, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
            cleanup.enter_context(self.frames)
            with theirs, their_monitor:
                for end in (self.frames, theirs):
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER_BYTES)
                arguments = gateway_arguments(
                    address,
                    self._open_forwards,
                    frames_fd=theirs.fileno(),
                    monitor_fd=their_monitor.fileno(),
                )
                self._process = subprocess.Popen(
                    [program, *arguments],
                    stdin=subprocess.DEVNULL,
                    stderr=self._errors,
                    pass_fds=[theirs.fileno(), their_monitor.fileno()],
                    preexec_fn=die_with_parent,
                )
            cleanup.pop_all()
        self._listed = None if _may_borrow() else ListedClients(self._process.pid, self._gate)
        self._monitor = Monitor(self._monitor_socket)
        self._monitor.send("qmp_capabilities")

    @property
    def _open_forwards(self) -> list[Forward]:
        return [forward for forward in self._forwards if forward not in self._silent]

    def silence(self, ports: Collection[int]) -> None:
        """Answer no connect to these ports of the guest, and accept those to the others.

        It blocks until that is so. If it fails, the process ends, and is to be replaced.
        """
        try:
            for forward in self._forwards:
                if forward.guest in ports and forward not in self._silent:
                    self._command(f"hostfwd_remove user tcp:{self._address}:{forward.client}")
                    self._silent[forward] = SilentPort(self._address, forward.client)
                elif forward.guest not in ports and forward in self._silent:
                    self._silent.pop(forward).close()
                    if problem := self._command(
                        f"hostfwd_add user {_rule(self._address, forward)}"
                    ):
                        raise OSError(problem)
                    self._has_backlog = False
                    self._raise_backlog()
        except (OSError, MonitorClosed) as error:
            log.error("cannot change the ports of %s: %r", self._address, error)
            self._process.kill()

    def _command(self, line: str) -> str:
        """Run a command that only QEMU's human monitor has, and return its output."""
        request = self._monitor.send("human-monitor-command", {"command-line": line})
        while not request.is_answered:
            self._monitor.receive()
        if request.error:
            raise OSError(request.refusal)
        return str(request.result).strip()

    def take_attempted_ports(self) -> list[int]:
        """Return the silent ports of the guest that a client has tried since the last call."""
        return [forward.guest for forward, port in self._silent.items() if port.take_attempts()]

    def _close_silent_ports(self) -> None:
        while self._silent:
            self._silent.popitem()[1].close()

    def failure(self) -> str:
        """Return why the process has exited, or "" while it runs."""
        if self._process.poll() is None:
            self._raise_backlog()
            return ""
        self._errors.seek(0)
        lines = self._errors.read().decode(errors="replace").strip().splitlines()
        return lines[-1] if lines else f"exit status {self._process.returncode}"

    def is_listening(self) -> bool:
        """Return whether the process has opened all ports. It does so a moment after its start."""
        if not self._is_listening and self._process.poll() is None:
            listed = tcp_sockets()
            listeners = [inode for inode in self._sockets() if inode in listed and listed[inode][2]]
            self._is_listening = len(listeners) >= len(self._open_forwards)
            self._raise_backlog()
        return self._is_listening

    def _raise_backlog(self) -> None:
        """Enlarge the accept queues of the forwarded ports, once they are open.

        libslirp listens with a backlog of 1, so clients that connect together would wait seconds
        for their retransmitted SYNs. Without `pidfd_getfd` they do.
        """
        if self._has_backlog or self._listed is not None:
            return
        count = 0
        with contextlib.suppress(OSError):
            for inode, fd in self._sockets().items():
                with self._borrow(inode, fd) as sock:
                    if sock is not None and _is_listener(sock):
                        sock.listen(BACKLOG)
                        count += 1
        self._has_backlog = count >= len(self._open_forwards)

    def screen(self, frames: list[bytes]) -> list[bytes]:
        """Return the gateway's frames that may go to the guest.

        libslirp accepts a client, sends the guest a SYN, and reads from the client only once the
        guest has answered. So other users' connections are reset before a SYN passes. The guest
        sees such a connection open and close without data.

        While the guest boots, an ARP request stands for the SYN. Its client is checked then,
        because it may have given up and closed its socket before the SYN can follow.
        """
        if any(is_syn(frame) or frame[12:14] == ARP for frame in frames):
            try:
                if self._listed is not None:
                    return self._refuse_except(self._listed.admitted_ports(self._sockets()), frames)
                self._reset_other_users()
            except OSError as error:
                log.error("dropped a connection, as its user cannot be checked: %s", error)
                return [frame for frame in frames if not is_syn(frame)]
        return frames

    def _refuse_except(self, ports: set[int], frames: list[bytes]) -> list[bytes]:
        """Answer the SYNs from other ports in the guest's place, and return the other frames."""
        passed = []
        for frame in frames:
            if not is_syn(frame) or source_port(frame) in ports:
                passed.append(frame)
            else:
                with contextlib.suppress(OSError):  # the SYN is sent again
                    self.frames.send(refusal_of(frame), socket.MSG_DONTWAIT)
        return passed

    def _reset_other_users(self) -> None:
        """Check every new socket: a SYN does not say which client address it stands for."""
        sockets = self._sockets()
        for inode in sockets.keys() - self._checked:
            with self._borrow(inode, sockets[inode]) as sock:
                if sock is not None and _is_client(sock) and not self._admits(sock):
                    disconnect(sock.fileno())
        self._checked = set(sockets)

    def _admits(self, sock: socket.socket) -> bool:
        try:
            peer = sock.getpeername()
        except OSError:  # the client has reset it, but its data could still be read
            peer = None
        has_data = partial(has_unread_data, sock.fileno())
        return self._gate.admits_client(peer, sock.getsockname(), has_data)

    def _sockets(self) -> dict[int, int]:
        """Return the descriptors of the process's sockets, by inode."""
        descriptors = {}
        with os.scandir(f"/proc/{self._process.pid}/fd") as entries:
            for entry in entries:
                with contextlib.suppress(FileNotFoundError):  # just closed
                    if stat.S_ISSOCK((status := entry.stat()).st_mode):
                        descriptors[status.st_ino] = int(entry.name)
        return descriptors

    @contextlib.contextmanager
    def _borrow(self, inode: int, fd: int) -> Iterator[socket.socket | None]:
        """Yield a copy of one of the process's sockets, or None if it has closed that since."""
        with contextlib.ExitStack() as cleanup:
            pidfd, sock = pidfd_open(self._process.pid), None
            cleanup.callback(os.close, pidfd)
            try:
                copy = pidfd_getfd(pidfd, fd)
            except OSError as error:
                if error.errno != errno.EBADF:
                    raise
            else:
                cleanup.callback(os.close, copy)
                if os.fstat(copy).st_ino == inode:
                    sock = socket.socket(fileno=copy)
                    cleanup.callback(sock.detach)
            yield sock

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._errors.close()
        self.frames.close()
        self._monitor_socket.close()
        self._close_silent_ports()


def _may_borrow() -> bool:
    """Return whether `pidfd_getfd` works, by trying it on this process."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
        cleanup.callback(os.close, pidfd := pidfd_open(os.getpid()))
        os.close(pidfd_getfd(pidfd, pidfd))
        return True
    return False


def _is_listener(sock: socket.socket) -> bool:
    return bool(sock.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))


def _is_client(sock: socket.socket) -> bool:
    return (sock.family, sock.type) == (socket.AF_INET, socket.SOCK_STREAM) and not _is_listener(
        sock
    )
