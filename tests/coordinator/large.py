"""Large clusters on the in-memory driver, and a count of the work that the core does in them."""

from dataclasses import replace

from agent.membership.pong_delta import as_delta
from coordinator.properties import SetProperty
from coordinator.requests import Accepted
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.volumes.plans import AddSharedVolume
from coordinator.vms.create_request import CreateVm
from protocol.messages import Ping, Pong
from protocol.names import NodeName, VmDisk, VmName
from tests.coordinator.builders import MIB, spec
from tests.coordinator.driver import formed
from tests.coordinator.storage.clusters import V1
from tests.coordinator.storage.san import with_san
from tests.support.lines import Lines


def send_deltas(agent):
    """Have a scripted agent reduce its Pongs as a real one does."""
    send, previous = agent.send, None

    def say_delta(message):
        nonlocal previous
        if isinstance(message, Pong):
            ping = next((each for each in reversed(agent.received) if isinstance(each, Ping)), None)
            base = previous if ping is not None and ping.accepts_delta else None
            message, previous = as_delta(message, base), message
        send(message)

    agent.send = say_delta


def cluster(nodes, shared=False):
    """Return a settled cluster of the nodes n00, n01, ..., with Volume1 if `shared`."""
    world = formed([f"n{number:02}" for number in range(nodes)])
    for agent in world.agents.values():
        send_deltas(agent)
    if shared:
        (disk,) = with_san(world, 1).luns
        world.ask(AddClusterDisk(disk))
        world.after(5)
        world.ask(SetProperty("EnableSharedVolumes", "Enabled"))
        assert isinstance(world.ask(AddSharedVolume("Cluster Disk 1")), Accepted)
    world.after(9)
    return world


def create(world, name, node=None, start=True):
    """Create an idle VM of 1 MiB, with a virtual disk if the cluster has a volume."""
    wanted = spec(MIB)
    if state_of(world).cache.disks:
        wanted = replace(wanted, home=V1, disks=(VmDisk(V1, "", MIB),))
    answer = world.ask(CreateVm(VmName(name), wanted, node and NodeName(node), start))
    assert isinstance(answer, Accepted), answer


def state_of(world):
    return world.core._context.state


def work(world, operation):
    """Return the number of source lines that the core executes during `operation()`."""
    lines = Lines()
    handle = world.core.handle

    def traced_handle(event, now):
        with lines.counted():
            return handle(event, now)

    world.core.handle = traced_handle
    try:
        operation()
    finally:
        del world.core.handle
    return lines.count
