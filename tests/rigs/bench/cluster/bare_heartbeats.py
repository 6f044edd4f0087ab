"""The baseline for the agents' idle cost: the same heartbeats, and nothing else.

One process for each node sends a msgpack datagram to every peer on each network once a period, and
answers those that it gets. It imports no hvlab code.
"""

import argparse
import asyncio
import itertools
import random
from typing import Any

import msgpack  # type: ignore[import-untyped]
import uvloop

CLUSTER = "0" * 32


class _Responder(asyncio.DatagramProtocol):
    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def datagram_received(self, data: bytes, addr: Any) -> None:
        kind, *fields = msgpack.unpackb(data)
        if kind == "Heartbeat":
            self.transport.sendto(msgpack.packb(["HeartbeatAnswer", *fields, 5.0]), addr)


async def run(node: int, nodes: int, subnets: list[str], port: int, period_s: float) -> None:
    """Exchange heartbeats for ever. Node n has the address SUBNET.n on each network."""
    loop = asyncio.get_running_loop()
    routes = []
    for subnet in subnets:
        transport, _ = await loop.create_datagram_endpoint(_Responder, (f"{subnet}.{node}", port))
        peers = (peer for peer in range(1, nodes + 1) if peer != node)
        routes += [(transport, (f"{subnet}.{peer}", port), f"node{peer}") for peer in peers]
    print("ready", flush=True)
    await asyncio.sleep(random.uniform(0, period_s))
    name, incarnation = f"node{node}", f"node{node}-{CLUSTER}"
    for seq in itertools.count():
        for transport, address, peer in routes:
            beat = ["Heartbeat", CLUSTER, name, incarnation, peer, seq, True, 1]
            transport.sendto(msgpack.packb(beat), address)
        await asyncio.sleep(period_s)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for number in ("node", "nodes", "port"):
        parser.add_argument(number, type=int)
    parser.add_argument("period_s", type=float)
    parser.add_argument("subnets", nargs="+")
    args = parser.parse_args()
    uvloop.run(run(args.node, args.nodes, args.subnets, args.port, args.period_s))


if __name__ == "__main__":
    main()
