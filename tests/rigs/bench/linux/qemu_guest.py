"""The same guest on the same virtual machine as hvlab's, but migrated by QEMU itself.

Its clients also reach it through a gateway and a switch. QEMU loses the frames that arrive while it
stops the source, and a client would wait a second for their retransmission. That would measure the
gateway, so this switch sends them to the target again.
"""

import asyncio
import contextlib
import logging
import socket
import subprocess
import time
from ipaddress import IPv4Interface
from typing import Any

from agent.vm.qemu.command_line import Descriptors, qemu_arguments
from agent.vm.qemu.io.nic import adapter_arguments
from agent.vm.qemu.io.probe import list_machine_types
from lab.bench.experiment.qemu.driver import OWN_NETWORK
from lab.bench.experiment.qemu.guests import can_use_own_network
from lab.bench.experiment.qemu.qmp import QemuConfig
from lab.bench.experiment.testbed import MIGRATION_TIMEOUT_S
from lab.common.polling import until
from lab.net.vmswitch import dhcp
from lab.net.vmswitch.io.gateway import Gateway
from linux_image.io.cache import LinuxImage
from protocol.guest_ports import BUILT_IN_FORWARDS, SERVICES
from protocol.io import timeouts
from protocol.io.kernel import die_with_parent
from protocol.names import PAGE_BYTES, Fill, LinuxGuest, VmSpec
from protocol.vm_switch import GUEST_SUBNET, guest_address, mac_address
from protocol.workload import LINUX_WORKLOAD
from tests.rigs.bench.linux.clients import GuestLost, wait_for_redis
from tests.rigs.bench.linux.results import Migrated

_FRAME_BYTES_MAX = 65536
_TCP_SOURCE_PORT, _TCP_HEADERS_BYTES = slice(34, 36), 60


class _Switch:
    """Connects the gateway to one QEMU at a time, and answers DHCP."""

    def __init__(self, address: str) -> None:
        self.gateway = Gateway(address, BUILT_IN_FORWARDS)
        interface = IPv4Interface((guest_address(address), GUEST_SUBNET.prefixlen))
        self._settings = dhcp.GuestSettings(interface, GUEST_SUBNET[1], "bench", "")
        self._port: socket.socket | None = None
        self._last_requests: dict[bytes, bytes] = {}
        self._loop = asyncio.get_running_loop()
        self.gateway.frames.setblocking(False)
        self._loop.add_reader(self.gateway.frames, self._from_gateway)

    def add(self, port: socket.socket) -> None:
        port.setblocking(False)
        self._loop.add_reader(port, self._from_guest, port)

    def remove(self, port: socket.socket) -> None:
        self._loop.remove_reader(port)
        port.close()

    def forget_connections(self) -> None:
        self._last_requests.clear()

    def direct_to(self, port: socket.socket) -> None:
        """Send frames to `port` from now on, starting with each connection's latest request."""
        self._port = port
        for frame in self._last_requests.values():
            _send(port, frame)

    def close(self) -> None:
        self._loop.remove_reader(self.gateway.frames)
        self.gateway.close()

    def _from_gateway(self) -> None:
        with contextlib.suppress(OSError):
            while frame := self.gateway.frames.recv(_FRAME_BYTES_MAX):
                if len(frame) > _TCP_HEADERS_BYTES:
                    self._last_requests[frame[_TCP_SOURCE_PORT]] = frame
                if self._port is not None and self.gateway.screen([frame]):
                    _send(self._port, frame)

    def _from_guest(self, port: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while frame := port.recv(_FRAME_BYTES_MAX):
                if not dhcp.is_request(frame):
                    _send(self.gateway.frames, frame)
                elif reply := dhcp.reply_to(frame, self._settings):
                    _send(port, reply)


def _send(port: socket.socket, frame: bytes) -> None:
    with contextlib.suppress(OSError):  # as on a wire, a frame may be lost
        port.send(frame)


class _Machine:
    """One QEMU process. A target joins the network namespace of its `source`."""

    def __init__(self, guest: "QemuGuest", source: "_Machine | None", *, populates: bool) -> None:
        from qemu.qmp import QMPClient

        logging.getLogger("qemu.qmp").setLevel(logging.CRITICAL)  # it logs each disconnect
        self.monitor = QMPClient()
        self.port, frames = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket, monitor = socket.socketpair()
        prefix: tuple[str, ...] = ()
        if can_use_own_network():
            network = f"--net=/proc/{source.process.pid}/ns/net" if source else ""
            prefix = ("nsenter", network, "--") if source else OWN_NETWORK
        image = guest.image
        with frames, monitor, image.kernel.open("rb") as kernel, image.initrd.open("rb") as initrd:
            fds = Descriptors(-1, monitor.fileno(), kernel.fileno(), initrd.fileno())
            arguments = _arguments(
                guest, fds, frames.fileno(), is_target=bool(source), populates=populates
            )
            self.process: subprocess.Popen[bytes] = subprocess.Popen(
                [*prefix, guest.program, *arguments],
                stdin=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                pass_fds=[file.fileno() for file in (frames, monitor, kernel, initrd)],
                preexec_fn=die_with_parent,
            )

    async def connect(self) -> None:
        await self.monitor.connect(self._socket)

    async def event_time(self, name: str) -> float:
        """Wait for an event, and return its Unix time."""
        while True:
            event: Any = await self.monitor.events.get()
            if event["event"] == name:
                stamp = event["timestamp"]
                return float(stamp["seconds"] + stamp["microseconds"] / 1e6)
            if event["event"] == "MIGRATION" and event["data"]["status"] == "failed":
                raise GuestLost("QEMU's migration failed")

    async def close(self) -> None:
        self.process.kill()
        with contextlib.suppress(Exception):  # it reports the lost connection
            await self.monitor.disconnect()
        await asyncio.to_thread(self.process.wait)
        self._socket.close()


def _arguments(
    guest: "QemuGuest", fds: Descriptors, frames_fd: int, *, is_target: bool, populates: bool
) -> list[str]:
    """Return hvlab's options, but with QEMU's own RAM."""
    linux = LinuxGuest(machine=list_machine_types(guest.program)[0])
    spec = VmSpec(guest.memory_bytes, LINUX_WORKLOAD, Fill.ZERO, 0, guest=linux)
    words = qemu_arguments(spec, fds, [guest.image.append], is_incoming=is_target)
    words.remove("-S")
    ram = f"memory-backend-ram,id=ram,size={spec.ram_pages * PAGE_BYTES}"
    words[words.index("-object") + 1] = f"{ram},prealloc=on" if populates else ram
    return [*words, "-serial", "null", *adapter_arguments(frames_fd, mac_address(guest.address))]


class QemuGuest:
    """A guest that clients reach at `address`, in 127/8. Call `boot`, and `aclose` at the end."""

    def __init__(self, program: str, image: LinuxImage, memory_bytes: int, address: str) -> None:
        self.program, self.image = program, image
        self.memory_bytes, self.address = memory_bytes, address
        self.redis = address, SERVICES["redis"]
        self._switch = _Switch(address)
        self._machines: list[_Machine] = []

    async def boot(self) -> None:
        """Boot the guest, in place of an earlier one."""
        await self._end_machines(keep=0)
        self._switch.forget_connections()
        self._switch.direct_to((await self._start_machine(None)).port)
        await wait_for_redis(self.redis)
        self._switch.gateway.failure()  # also enlarges its accept queues

    async def migrate(self, config: QemuConfig) -> Migrated:
        from qemu.qmp import QMPError

        try:
            async with timeouts.timeout(MIGRATION_TIMEOUT_S):
                return await self._migrate(config)
        except (QMPError, TimeoutError) as error:
            raise GuestLost(f"QEMU's migration failed: {str(error) or 'timed out'}") from None

    async def aclose(self) -> None:
        await self._end_machines(keep=0)
        self._switch.close()

    async def _migrate(self, config: QemuConfig) -> Migrated:
        source, asked_s = self._machines[0], time.time()
        self._switch.forget_connections()
        target = await self._start_machine(source, populates=config.populates)
        capabilities = [{"capability": "multifd", "state": False}, *config.capabilities]
        for end in (source, target):
            end.monitor.events.clear()
            await end.monitor.execute("migrate-set-capabilities", {"capabilities": capabilities})
            await end.monitor.execute("migrate-set-parameters", config.parameters)
        await target.monitor.execute("migrate-incoming", {"uri": "tcp:127.0.0.1:0"})
        incoming: Any = await target.monitor.execute("query-migrate")
        began_s = time.time()
        uri = f"tcp:127.0.0.1:{incoming['socket-address'][0]['port']}"
        await source.monitor.execute("migrate", {"uri": uri})
        stopped_s = await source.event_time("STOP")
        self._switch.direct_to(target.port)
        resumed_s = await target.event_time("RESUME")

        async def completed() -> Any:
            info: Any = await source.monitor.execute("query-migrate")
            return info if info["status"] == "completed" else None

        info = await until("QEMU's migration did not end", completed)
        await self._end_machines(keep=1)
        wire_bytes = info["ram"]["transferred"]
        return Migrated(resumed_s - began_s, began_s - asked_s, resumed_s - stopped_s, wire_bytes)

    async def _start_machine(self, source: _Machine | None, *, populates: bool = True) -> _Machine:
        self._machines.append(machine := _Machine(self, source, populates=populates))
        self._switch.add(machine.port)
        await machine.connect()
        return machine

    async def _end_machines(self, keep: int) -> None:
        while len(self._machines) > keep:
            machine = self._machines.pop(0)
            await machine.close()
            self._switch.remove(machine.port)
