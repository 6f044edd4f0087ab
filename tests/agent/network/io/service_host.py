"""Hosts a service guest: `python -m tests.agent.network.io.service_host MEMORY_FD ADDRESS`.

It creates the adapter, reports that, and then reads commands: `in` runs the guest, `out` pauses
it, and `idle` keeps it connected without running it, as throttling does. `connect` connects
it without running it.
"""

import os
import select
import sys

from agent.guests.service import ConnectionPages, Service
from agent.memory.io.guest_memory import VmMemory
from agent.network.io.adapter import Adapter
from protocol.names import Workload

MEMORY_BYTES = 4 << 20
LEASE_S = 2.0
WAIT_S = 60.0


def main(memory_fd: int, address: str) -> None:
    memory = VmMemory(memory_fd, MEMORY_BYTES).array
    adapter, pages = Adapter(address), ConnectionPages(memory)
    guest = Service(Workload("service"), memory, adapter)
    adapter.create()
    print("made", flush=True)
    while order := os.read(0, 16):
        if order == b"in\n":
            adapter.connect(pages.load, LEASE_S)
            print("in", flush=True)
            while not select.select([0], [], [], 0)[0]:
                adapter.renew(LEASE_S)
                if not guest.step(100):
                    select.select([0, adapter.fd], [], [], 0.1)
        elif order == b"connect\n":
            adapter.connect(pages.load, WAIT_S)
            print("connect", flush=True)
        elif order == b"idle\n":
            print("idle", flush=True)
        else:
            adapter.disconnect(pages.store, pages.room_bytes)
            print("out", flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
