"""The state of the endpoint's node that other programs change: its settings and link faults.

Both are read from the lab's folder, so that they hold while no coordinator runs.
"""

import asyncio
import contextlib
import ctypes
import socket
import struct

from agent.io.state_dir import read_record
from lab.net.netns import records
from lab.process.home import LabRecord
from lab.topology.topology import load_topology
from protocol.advice import advise
from protocol.installation import Management
from windows.winrm import access
from windows.winrm.faults import FaultKind, WsmanFault

POLL_INTERVAL_S = 0.1
SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27
DROP_ALL = struct.pack("HBBI", 0x06, 0, 0, 0)
"""The BPF program `ret #0`."""


class Node:
    """One node of a running lab."""

    def __init__(self, lab: LabRecord, name: str) -> None:
        topology = load_topology(lab.topology_path)
        self.name, self._folder = name, lab.state_dir
        self.is_strict = topology.strict
        self._networks = access.management_networks(topology, name)
        self._initial_installation = topology.nodes[name].installation

    def check_remote_management(self) -> None:
        """Raise WsmanFault unless the node may be managed with PowerShell."""
        stored = read_record(self._folder / "nodes" / self.name).installation
        if Management.POWERSHELL not in (stored or self._initial_installation).managed_by:
            raise WsmanFault(
                FaultKind.ACCESS_DENIED,
                f"remote management with Windows PowerShell is off on {self.name}: turn it on "
                f"with {advise('sconfig', self.name)} (entry 4, then 2)",
            )

    def accepts_credssp(self) -> bool:
        """Return whether Enable-WSManCredSSP has given the node the role Server (CredSsp.cs)."""
        return self._has_mark("CredSSP/server")

    def accepts_basic(self) -> bool:
        """A strict node refuses it until `winrm set` allows it (WinRmProgram.cs)."""
        return not self.is_strict or self._has_mark("WinRM/Basic")

    def accepts_unencrypted(self) -> bool:
        """The same for messages that neither TLS nor the authentication encrypts."""
        return not self.is_strict or self._has_mark("WinRM/AllowUnencrypted")

    def _has_mark(self, name: str) -> bool:
        drive = self._folder / "drives" / "nodes" / self.name
        return (drive / "Windows/System32/config" / name).exists()

    def is_cut_off(self) -> bool:
        return access.is_cut_off(self.name, self._networks, records.cuts(self._folder))

    async def until_reachable(self) -> None:
        """Return once no fault cuts the node off; without suspending if none does now."""
        while self.is_cut_off():  # noqa: ASYNC110 - another process changes it
            await asyncio.sleep(POLL_INTERVAL_S)

    async def filter_connections(self, listener: socket.socket) -> None:
        """Drop packets to `listener` while the node is cut off, so that connecting times out."""
        program = ctypes.create_string_buffer(DROP_ALL)
        drop_all = struct.pack("HP", 1, ctypes.addressof(program))
        while True:
            while not self.is_cut_off():  # noqa: ASYNC110
                await asyncio.sleep(POLL_INTERVAL_S)
            with contextlib.suppress(OSError):  # a sandbox may forbid it; requests are held anyway
                listener.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, drop_all)
            await self.until_reachable()
            with contextlib.suppress(OSError):
                listener.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
