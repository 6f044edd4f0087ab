"""The relay server: its listeners, its network model and its control socket.

Requests and replies are single lines of JSON. `{"do": "hurt", "faults": [...]}` replaces the active
faults, and `{"do": "counters"}` returns the packet counters.
"""

import asyncio
import contextlib
import dataclasses
import json
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from lab.netns.detours import left_over
from lab.relay.faults import load
from lab.relay.io.datagrams import Ears
from lab.relay.io.frames import Frames
from lab.relay.io.streams import Gate
from lab.relay.io.switch import Switch
from lab.relay.io.vm_ports import VmPorts
from lab.relay.plan import Door, VmNetwork
from lab.relay.wires import Wires
from protocol.io.unix_path import short_path

if TYPE_CHECKING:
    from lab.topology.topology import Topology

REQUEST_BYTES_MAX = 64 * 1024


class Relay:
    """A lab's listeners, the links between them and the virtual switches of its VMs.

    If `listeners` is None, it forwards the frames that the netns switch diverts to it.
    """

    def __init__(
        self,
        topology: "Topology",
        doors: list[Door] | None,
        seed: str = "",
        vm_networks: Sequence[VmNetwork] = (),
    ) -> None:
        in_switch = doors is None
        of = left_over(topology) if in_switch else topology
        self.switch = Switch(Wires(of, seed, are_counted=not in_switch))
        self._frames = Frames(topology, self.switch) if in_switch else None
        self._ears: list[Ears] = []
        self._gates: list[Gate] = []
        doors = doors or []
        for network in dict.fromkeys(door.network for door in doors):
            on = [door for door in doors if door.network == network]
            hosts = {door.behind: (door.host, door.address) for door in on}
            self._ears.append(Ears(on, self.switch))
            self._gates += [Gate(door, hosts, self.switch) for door in on if door.is_stream]
        self._vm_ports = [VmPorts(network) for network in vm_networks]
        self._server: asyncio.Server | None = None

    async def open(self, control: Path) -> None:
        if self._frames is not None:
            self._frames.open()
        for ears in self._ears:
            await ears.open()
        for gate in self._gates:
            await gate.open()
        for ports in self._vm_ports:
            await ports.open()
        with short_path(control) as place:
            self._server = await asyncio.start_unix_server(
                self._serve, place, limit=REQUEST_BYTES_MAX
            )

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
        if self._frames is not None:
            self._frames.close()
        for ears in self._ears:
            ears.close()
        for gate in self._gates:
            await gate.close()
        for ports in self._vm_ports:
            await ports.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError, asyncio.LimitOverrunError, ValueError):
            while line := await reader.readline():
                writer.write(json.dumps(self.answer(line)).encode() + b"\n")
                await writer.drain()
        writer.close()

    def answer(self, line: bytes) -> dict[str, Any]:
        """Return the reply to a request line. For an invalid request it has an `error` key."""
        try:
            return self._do(json.loads(line))
        except (ValueError, KeyError, TypeError, AttributeError) as exc:
            return {"error": f"invalid relay request: {exc}"}

    def _do(self, request: dict[str, Any]) -> dict[str, Any]:
        match request["do"]:
            case "hurt":
                faults = load(request["faults"])
                ways = self.switch.wires.hurt(faults, self.switch.now())
                self.switch.look()
                return {"ways": ways}
            case "counters":
                seen = {"delivered": self.switch.delivered, "late": self.switch.late}
                return {**seen, "wires": self._counted()}
            case other:
                raise ValueError(f"unknown operation {other!r}: expected hurt or counters")

    def _counted(self) -> list[dict[str, Any]]:
        return [
            {
                **{"network": network, "host": host, "way": turn, "kind": kind.value},
                **dataclasses.asdict(counters),
            }
            for network, host, turn, kind, counters in self.switch.wires.counted()
        ]


async def ask(control: Path, request: dict[str, Any]) -> dict[str, Any]:
    """Send a request to the relay at `control`. Raises ValueError if it replies with an error."""
    with short_path(control) as place:
        reader, writer = await asyncio.open_unix_connection(place, limit=1 << 22)
    try:
        writer.write(json.dumps(request).encode() + b"\n")
        answer: dict[str, Any] = json.loads(await reader.readline())
    finally:
        writer.close()
    if "error" in answer:
        raise ValueError(answer["error"])
    return answer
